#include "kv/bulk/imports.h"

#include <gtest/gtest.h>

#include "kv/testing/txn_stores.h"

namespace rutile::kv {
namespace {

class ImportsTest : public testing::TxnStores {
 protected:
  static constexpr int kPairs = 60;

  // Creates an Imports for the current process of store `i`.
  std::shared_ptr<Imports> ImportsOf(std::size_t i) {
    return std::make_shared<Imports>(store(i), processes_[i].machine->NewExecutor("import"),
                                     options_);
  }
  static std::string ValueOf(int number) {
    return std::to_string(number).append(number % 7 == 0 ? 400 : 0, '.');
  }
  static bool Stage(Imports& imports, mvcc::Timestamp commit) {
    std::unique_ptr<Imports::StagedImport> staged = imports.Begin(kRegion);
    if (staged == nullptr) return false;
    for (int i = 0; i < kPairs; ++i)
      EXPECT_TRUE(staged->Add(Key(std::to_string(i)), ValueOf(i), commit).ok());
    EXPECT_TRUE(staged->Add(Key("old"), std::nullopt, commit).ok());
    imports.Retain("id", std::move(staged));
    return true;
  }
  static std::shared_ptr<std::optional<TxnReply<Ingested>>> BeginIngest(Imports& imports) {
    auto reply = std::make_shared<std::optional<TxnReply<Ingested>>>();
    imports.Ingest(Header(), {"id"},
                   [reply](TxnReply<Ingested> outcome) { *reply = std::move(outcome); });
    return reply;
  }
  TxnReply<Ingested> Ingest(Imports& imports) {
    const auto reply = BeginIngest(imports);
    EXPECT_TRUE(world_.RunUntil([&] { return reply->has_value(); }, Seconds(10)));
    return **reply;
  }
  void ExpectAllPairs() {
    for (int i = 0; i < kPairs; ++i) ASSERT_EQ(Read(Key(std::to_string(i)), Now()), ValueOf(i));
    EXPECT_EQ(Read(Key("old"), Now()), "absent");
  }

  Imports::Options options_ = {.batch_bytes = 500};
};

TEST_F(ImportsTest, PairsAppearAtTheirTimestampWhenTheyAreIngested) {
  Write({Key("old")}, "there");
  const mvcc::Timestamp before = Now();
  const auto imports = ImportsOf(leader_);
  ASSERT_TRUE(Stage(*imports, Now()));
  EXPECT_EQ(Read(Key("1"), Now()), "absent");
  Must(Ingest(*imports));
  ExpectAllPairs();
  EXPECT_EQ(Read(Key("1"), before), "absent");
  EXPECT_EQ(Read(Key("old"), before), "there");
  world_.RunFor(Seconds(1));
  EXPECT_EQ(imports->waiting_bytes(), 0U);
}

TEST_F(ImportsTest, AFollowerStagesNothingAndReturnsNotLeader) {
  const auto imports = ImportsOf((leader_ + 1) % kStores);
  EXPECT_FALSE(Stage(*imports, Now()));
  EXPECT_TRUE(
      std::holds_alternative<store::NotLeader>(std::get<store::RegionError>(Ingest(*imports))));
}

TEST_F(ImportsTest, StagedImportsAreLimitedInSizeAndExpire) {
  options_.max_bytes = 10'000;
  options_.ttl = Seconds(5);
  const auto imports = ImportsOf(leader_);
  ASSERT_TRUE(Stage(*imports, Now()));
  EXPECT_EQ(imports->Begin(kRegion)->Add("k", std::string(5000, '.'), Now()).code(),
            Code::kResourceExhausted);
  world_.RunFor(Seconds(6));
  EXPECT_EQ(imports->waiting_bytes(), 0U);
  EXPECT_EQ(std::get<Status>(Ingest(*imports)).code(), Code::kNotFound);
}

// An import is kept again when its client resends it, and when ingestion meets ServerIsBusy.
TEST_F(ImportsTest, AnImportThatIsKeptAgainOutlivesItsFirstTimer) {
  options_.ttl = Seconds(5);
  const auto imports = ImportsOf(leader_);
  Write({Key("old")}, "there");
  ASSERT_TRUE(Stage(*imports, Now()));
  world_.RunFor(Seconds(4));
  ASSERT_TRUE(Stage(*imports, Now()));
  world_.RunFor(Seconds(4));
  Must(Ingest(*imports));
  ExpectAllPairs();
}

// Like TiDB, the test finds the leader and resends the import after any failure.
TEST_F(ImportsTest, AnImportResentAfterFaultsIsAppliedOnceOnAllReplicas) {
  int repeated = 0;
  for (std::uint64_t seed = 1; seed <= 30; ++seed) {
    SeededRandom random(seed);
    const mvcc::Timestamp commit = Now();
    for (bool is_done = false; !is_done; repeated += is_done ? 0 : 1) {
      const auto imports = ImportsOf(AwaitLeaderOf(0));
      if (!Stage(*imports, commit)) continue;
      const auto reply = BeginIngest(*imports);
      world_.RunFor(Milliseconds(static_cast<std::int64_t>(random.Below(20))));
      Disturb(random, 2);
      RestartAll();
      is_done = reply->has_value() && std::holds_alternative<Ingested>(**reply);
    }
    leader_ = AwaitLeaderOf(0);
    ExpectAllPairs();
    const std::vector<std::size_t> records = CountOf(engine::ColumnFamily::kWrite);
    EXPECT_EQ(records, std::vector<std::size_t>(kStores, seed * (kPairs + 1))) << "seed " << seed;
  }
  EXPECT_GT(repeated, 0);
}

}  // namespace
}  // namespace rutile::kv
