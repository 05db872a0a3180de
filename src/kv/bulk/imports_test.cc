#include "kv/bulk/imports.h"

#include <gtest/gtest.h>

#include "codec/keys.h"
#include "kv/raw/raw_value.h"
#include "kv/testing/import_stores.h"

namespace rutile::kv {
namespace {

// Each import spans several batches.
class ImportsFixture : public testing::ImportStores {
 protected:
  static constexpr int kPairs = 60;

  ImportsFixture() { import_options_.batch_bytes = 500; }

  static std::string ValueOf(int number) {
    return std::to_string(number).append(number % 7 == 0 ? 400 : 0, '.');
  }
  static std::string KeyOfPair(int number) { return Key(std::to_string(100 + number)); }
  std::unique_ptr<ImportStream> Send(std::size_t i, mvcc::Timestamp commit) {
    std::unique_ptr<ImportStream> stream = imports(i).Begin(kRegion, /*on_progress=*/nullptr);
    for (int n = 0; n < kPairs; ++n)
      EXPECT_TRUE(stream->Add(KeyOfPair(n), ValueOf(n), commit).ok());
    EXPECT_TRUE(stream->Add(Key("old"), std::nullopt, commit).ok());
    return stream;
  }
  void StageEverywhere(mvcc::Timestamp commit, const std::string& id = "id") {
    for (std::size_t i = 0; i < kStores; ++i) EXPECT_TRUE(Stage(i, id, Send(i, commit)).ok());
  }
  void ExpectAllPairs() {
    for (int n = 0; n < kPairs; ++n) ASSERT_EQ(Read(KeyOfPair(n), Now()), ValueOf(n));
    EXPECT_EQ(Read(Key("old"), Now()), "absent");
  }
  std::size_t FilesOn(std::size_t i) {
    const auto names = processes_[i].machine->disk().List(kIngestDirectory);
    return names.ok() ? names.value().size() : 0;
  }
  void ExpectNothingStaged() {
    for (std::size_t i = 0; i < kStores; ++i) {
      EXPECT_EQ(imports(i).waiting_bytes() + imports(i).waiting_sst_bytes() + FilesOn(i), 0U) << i;
    }
  }
  static Code CodeOf(const TxnReply<Ingested>& reply) { return std::get<Status>(reply).code(); }
  std::size_t follower() const { return (leader_ + 1) % kStores; }
};

// The parameter says whether the cluster ingests SSTs.
class ImportsTest : public ImportsFixture, public ::testing::WithParamInterface<bool> {
 protected:
  ImportsTest() { ingests_ssts_ = GetParam(); }
};
INSTANTIATE_TEST_SUITE_P(Ssts, ImportsTest, ::testing::Bool());

TEST_P(ImportsTest, PairsAppearAtTheirTimestampWhenTheyAreIngested) {
  Write({Key("old")}, "there");
  const mvcc::Timestamp before = Now();
  StageEverywhere(Now());
  EXPECT_EQ(Read(KeyOfPair(1), Now()), "absent");
  const std::uint64_t changed = store(leader_).RecordsChanged(kRegion).value_or(0);
  Must(Ingest(leader_));
  ExpectAllPairs();
  EXPECT_EQ(Read(KeyOfPair(1), before), "absent");
  EXPECT_EQ(Read(Key("old"), before), "there");
  EXPECT_EQ(imports(leader_).sst_ingestions(), GetParam() ? 1U : 0U);
  EXPECT_EQ(store(leader_).RecordsChanged(kRegion), changed + kPairs + 1);
  world_.RunFor(Seconds(2));
  ExpectNothingStaged();
}

TEST_P(ImportsTest, AFollowerReturnsNotLeader) {
  StageEverywhere(Now());
  EXPECT_EQ(imports(follower()).waiting_bytes(), 0U);
  EXPECT_TRUE(
      std::holds_alternative<store::NotLeader>(std::get<store::RegionError>(Ingest(follower()))));
}

TEST_P(ImportsTest, MemoryIsLimitedAndStagedImportsExpire) {
  import_options_.max_bytes = 10'000;
  import_options_.ttl = Seconds(5);
  StageEverywhere(Now());
  {
    const auto stream = imports(leader_).Begin(kRegion, /*on_progress=*/nullptr);
    EXPECT_TRUE(stream->Add("j", "", Now()).ok());
    EXPECT_EQ(stream->Add("k", std::string(10'000, '.'), Now()).code(), Code::kResourceExhausted);
  }
  world_.RunFor(Seconds(7));
  ExpectNothingStaged();
  EXPECT_EQ(CodeOf(Ingest(leader_)), Code::kNotFound);
}

TEST_P(ImportsTest, AnImportThatIsStagedAgainOutlivesItsFirstTimer) {
  import_options_.ttl = Seconds(5);
  StageEverywhere(Now());
  world_.RunFor(Seconds(4));
  StageEverywhere(Now());
  world_.RunFor(Seconds(4));
  Must(Ingest(leader_));
  ExpectAllPairs();
  world_.RunFor(Seconds(2));
  ExpectNothingStaged();
}

// Like TiDB, the test finds the leader and resends the import after any failure.
TEST_P(ImportsTest, AnImportResentAfterFaultsIsAppliedOnceOnAllReplicas) {
  int repeated = 0;
  for (std::uint64_t seed = 1; seed <= 30; ++seed) {
    SeededRandom random(seed);
    const mvcc::Timestamp commit = Now();
    for (bool is_done = false; !is_done; repeated += is_done ? 0 : 1) {
      const std::size_t leader = AwaitLeaderOf(0);
      StageEverywhere(commit);
      const Reply reply = BeginIngest(leader, {"id"});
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

class ImportsBelowHints : public ImportsFixture {
 protected:
  ImportsBelowHints() {
    ingests_ssts_ = true;
    limits_.scheduler.hints_enabled = [] { return true; };
  }
};

TEST_F(ImportsBelowHints, AreVisibleAtOnceAndAfterACrash) {
  Write({Key("old")}, "there");
  const mvcc::Timestamp commit = Now();
  for (int i = 0; i < 12; ++i) {
    Must(Await(&TxnKv::Rollback, txn::RollbackRequest{.keys = {Key("old")}, .start_ts = Now()}));
  }
  EXPECT_EQ(Read(Key("old"), Now()), "there");
  StageEverywhere(commit);
  Must(Ingest(leader_));
  ExpectAllPairs();
  world_.RunFor(Seconds(1));
  for (std::size_t i = 0; i < kStores; ++i) Stop(i);
  RestartAll();
  leader_ = AwaitLeaderOf(0);
  ExpectAllPairs();
}

using SstImportsTest = ImportsFixture;

TEST_F(SstImportsTest, AnImportThatFitsIntoOneBatchIsAnOrdinaryEntry) {
  import_options_.batch_bytes = 100'000;
  StageEverywhere(Now());
  EXPECT_EQ(FilesOn(leader_), 0U);
  Must(Ingest(leader_));
  ExpectAllPairs();
  EXPECT_EQ(imports(leader_).sst_ingestions(), 0U);
}

TEST_F(SstImportsTest, SeveralImportsAreOneEntry) {
  StageEverywhere(Now(), "first");
  StageEverywhere(Now(), "second");
  EXPECT_EQ(CodeOf(Ingest(leader_, {"first", "first"})), Code::kNotFound);
  Must(Ingest(leader_, {"first", "second"}));
  EXPECT_EQ(imports(leader_).sst_ingestions(), 1U);
  EXPECT_EQ(CountOf(engine::ColumnFamily::kWrite)[leader_], 2U * (kPairs + 1));
}

// Otherwise a second entry could name the files that the first one removes.
TEST_F(SstImportsTest, ARequestThatIsRepeatedWhileItRunsIsRefused) {
  StageEverywhere(Now());
  const Reply first = BeginIngest(leader_, {"id"});
  EXPECT_EQ(CodeOf(Ingest(leader_)), Code::kNotFound);
  ASSERT_TRUE(world_.RunUntil([&] { return first->has_value(); }, Seconds(10)));
  Must(**first);
  ExpectAllPairs();
}

TEST_F(SstImportsTest, TheOtherReplicasKeepAnImportThatOneOfThemLacks) {
  const mvcc::Timestamp commit = Now();
  StageEverywhere(commit);
  ASSERT_TRUE(Stage(follower(), "id", Send(follower(), Now())).ok());
  EXPECT_THAT(std::get<Status>(Ingest(leader_)).ToString(), ::testing::HasSubstr("other pairs"));
  EXPECT_EQ(Read(KeyOfPair(1), Now()), "absent");
  ASSERT_TRUE(Stage(follower(), "id", Send(follower(), commit)).ok());
  Must(Ingest(leader_));
  ExpectAllPairs();
}

TEST_F(SstImportsTest, AnIngestionTimesOutWhileAReplicaIsDownAndARestartRemovesItsFiles) {
  StageEverywhere(Now());
  Stop(follower());
  EXPECT_EQ(CodeOf(Ingest(leader_)), Code::kUnavailable);
  EXPECT_EQ(FilesOn(follower()), 2U);
  Restart(follower());
  imports(follower());
  EXPECT_EQ(FilesOn(follower()), 0U);
}

TEST_F(SstImportsTest, KeysOutsideTheRegionAreRefused) {
  auto stream = Send(leader_, Now());
  ASSERT_TRUE(stream->Add(KeyOf(1), "v", Now()).ok());
  ASSERT_TRUE(Stage(leader_, "id", std::move(stream)).ok());
  EXPECT_EQ(CodeOf(Ingest(leader_)), Code::kOutOfRange);
}

TEST_F(SstImportsTest, UnsortedAndAbandonedImportsLeaveNoFiles) {
  auto unsorted = Send(leader_, Now());
  ASSERT_TRUE(unsorted->Add(KeyOfPair(0), "v", Now()).ok());
  EXPECT_EQ(Stage(leader_, "id", std::move(unsorted)).code(), Code::kInvalidArgument);
  auto abandoned = Send(leader_, Now());
  EXPECT_TRUE(abandoned->is_backlogged());
  world_.RunFor(Seconds(1));
  EXPECT_FALSE(abandoned->is_backlogged());
  EXPECT_EQ(FilesOn(leader_), 2U);
  abandoned = nullptr;
  world_.RunFor(Seconds(1));
  ExpectNothingStaged();
}

TEST_F(SstImportsTest, StagedSstsAreLimitedInSize) {
  import_options_.max_sst_bytes = 1'000'000;
  EXPECT_TRUE(Stage(leader_, "first", Send(leader_, Now())).ok());
  EXPECT_EQ(Stage(leader_, "second", Send(leader_, Now())).code(), Code::kResourceExhausted);
  EXPECT_EQ(FilesOn(leader_), 2U);
}

TEST_F(SstImportsTest, RawPairsKeepTheirExpiryAndWaitForTheSnapshotOfABackup) {
  std::string list;
  pairs::Append({.key = Key("raw"), .value = "v", .time = 77}, &list);
  for (std::size_t i = 0; i < kStores; ++i) {
    imports(i).StageList("id", ImportKind::kEncodedRaw, list, /*check=*/nullptr,
                         [](const Status& status) { EXPECT_TRUE(status.ok()); });
  }
  world_.RunFor(Seconds(1));
  raw_writes_.Begin();
  const Reply reply = BeginIngest(leader_, {"id"});
  world_.RunFor(Seconds(1));
  EXPECT_FALSE(reply->has_value());
  raw_writes_.End();
  world_.RunFor(Seconds(3));  // Followers learn late that the last entry is committed.
  const std::string key = codec::DataKey(codec::EncodeMemcomparable(Key("raw")));
  for (const Process& process : processes_) {
    EXPECT_EQ(process.engine->Get(engine::ColumnFamily::kDefault, key).value(),
              EncodeRawValue("v", 77));
  }
}

// --- The imports of BR and client-java: downloads, and streams of raw pairs.

class DownloadsFixture : public testing::ImportStores {
 protected:
  using Family = engine::ColumnFamily;
  static constexpr int kRows = 20;

  static std::string RowKey(int row) { return Key(std::to_string(100 + row)); }
  static std::string RowValue(mvcc::Timestamp start) { return ToString(start).append(300, '.'); }

  // Stages one of the two files of a transaction that has written all rows.
  void Download(std::size_t i, const Imports::Choice& name, Family family, mvcc::Timestamp start) {
    const std::unique_ptr<ImportSstWriter> writer = imports(i).BeginDownload().value();
    const bool is_write = family == Family::kWrite;
    const mvcc::Timestamp version(start.value() + (is_write ? 1 : 0));
    const std::string value = is_write ? mvcc::EncodeWrite({.start_ts = start}) : RowValue(start);
    for (int row = 0; row < kRows; ++row) {
      ASSERT_TRUE(writer->AppendRecord(family, mvcc::VersionKey(RowKey(row), version), value).ok());
    }
    imports(i).StageDownload(name, writer->Finish().value(),
                             [](const Status& status) { EXPECT_TRUE(status.ok()); });
    world_.RunFor(Milliseconds(100));
  }
  void DownloadEverywhere(mvcc::Timestamp start) {
    for (std::size_t i = 0; i < kStores; ++i) {
      Download(i, {.id = "values"}, Family::kDefault, start);
      Download(i, {.id = "writes"}, Family::kWrite, start);
    }
  }
  TxnReply<Ingested> IngestChoices(const store::RequestHeader& header,
                                   std::vector<Imports::Choice> choices) {
    const auto reply = std::make_shared<std::optional<TxnReply<Ingested>>>();
    imports(leader_).IngestChoices(header, std::move(choices), [reply](TxnReply<Ingested> outcome) {
      *reply = std::move(outcome);
    });
    world_.RunUntil([&] { return reply->has_value(); }, Seconds(10));
    return reply->value_or(Status(Code::kDeadlineExceeded, "no answer"));
  }
  void ExpectNothingWaits() {
    world_.RunFor(Seconds(4));
    for (std::size_t i = 0; i < kStores; ++i) {
      EXPECT_EQ(imports(i).waiting_bytes() + imports(i).waiting_sst_bytes(), 0U) << i;
    }
  }
};

// The parameter says whether the files are small enough for one ordinary entry.
class DownloadsTest : public DownloadsFixture, public ::testing::WithParamInterface<bool> {
 protected:
  // If they are not, the write file alone still is.
  DownloadsTest() { import_options_.batch_bytes = GetParam() ? 100'000 : 2000; }
};
INSTANTIATE_TEST_SUITE_P(Small, DownloadsTest, ::testing::Bool());

TEST_P(DownloadsTest, BothColumnFamiliesAreAppliedTogether) {
  const mvcc::Timestamp start = Now();
  DownloadEverywhere(start);
  EXPECT_TRUE(std::holds_alternative<store::RegionError>(
      Ingest((leader_ + 1) % kStores, {"writes", "values"})));
  Must(Ingest(leader_, {"writes", "values"}));
  EXPECT_EQ(imports(leader_).sst_ingestions(), GetParam() ? 0U : 1U);
  EXPECT_EQ(Read(RowKey(kRows - 1), Now()), RowValue(start));
  ExpectNothingWaits();
}

TEST_P(DownloadsTest, AMissingFileKeepsTheOthersOut) {
  DownloadEverywhere(Now());
  EXPECT_EQ(std::get<Status>(Ingest(leader_, {"writes", "other"})).code(), Code::kNotFound);
  EXPECT_EQ(CountOf(Family::kWrite), std::vector<std::size_t>(kStores, 0));
}

TEST_P(DownloadsTest, NoCrashSeparatesValuesFromTheirWriteRecords) {
  std::size_t interrupted = 0;
  for (std::uint64_t seed = 1; seed <= 30; ++seed) {
    SeededRandom random(seed);
    leader_ = AwaitLeaderOf(0);
    const mvcc::Timestamp start = Now();
    DownloadEverywhere(start);
    const Reply reply = BeginIngest(leader_, {"writes", "values"});
    const std::uint64_t max_micros = seed % 2 == 0 ? 2000 : 20'000;  // A small one is over soon.
    world_.RunFor(Microseconds(static_cast<std::int64_t>(random.Below(max_micros))));
    for (std::size_t i = 0; i < kStores; ++i) {
      if (random.OneIn(3)) continue;
      Stop(i);
      Restart(i);
    }
    EXPECT_EQ(CountOf(Family::kDefault), CountOf(Family::kWrite)) << "seed " << seed;
    world_.RunFor(Seconds(10));
    leader_ = AwaitLeaderOf(0);
    const std::vector<std::size_t> values = CountOf(Family::kDefault);
    EXPECT_EQ(values, std::vector<std::size_t>(kStores, values[0])) << "seed " << seed;
    EXPECT_EQ(values, CountOf(Family::kWrite)) << "seed " << seed;
    if (reply->has_value() && std::holds_alternative<Ingested>(**reply)) {
      EXPECT_EQ(Read(RowKey(0), Now()), RowValue(start)) << "seed " << seed;
    } else {
      ++interrupted;
    }
  }
  EXPECT_GT(interrupted, 0U);
  EXPECT_LT(interrupted, 30U);
}

TEST_P(DownloadsTest, OnlyTheChosenVariantIsIngestedAndTheOthersAreDiscarded) {
  const mvcc::Timestamp first = Now();
  const mvcc::Timestamp second = Now();
  for (std::size_t i = 0; i < kStores; ++i) {
    Download(i, {.id = "values", .variant = 1}, Family::kDefault, first);
    Download(i, {.id = "values", .variant = 2}, Family::kDefault, second);
    Download(i, {.id = "writes"}, Family::kWrite, second);
  }
  Must(IngestChoices(Header(), {{"values", 2}, {"writes", 2}}));
  EXPECT_EQ(Read(RowKey(0), Now()), RowValue(second));
  ExpectNothingWaits();
  EXPECT_EQ(CountOf(Family::kDefault), std::vector<std::size_t>(kStores, kRows));
}

TEST_P(DownloadsTest, AVariantThatWasNotStagedIsNotFound) {
  for (std::size_t i = 0; i < kStores; ++i) {
    Download(i, {.id = "values", .variant = 1}, Family::kDefault, Now());
  }
  EXPECT_EQ(std::get<Status>(IngestChoices(Header(), {{"values", 2}})).code(), Code::kNotFound);
  ExpectNothingWaits();
}

TEST_P(DownloadsTest, DownloadsForAnotherEpochAreDiscarded) {
  DownloadEverywhere(Now());
  const store::RequestHeader stale{.region = kRegion,
                                   .epoch = store::RegionEpoch{.conf_version = 9, .version = 9}};
  EXPECT_TRUE(std::holds_alternative<store::EpochNotMatch>(
      std::get<store::RegionError>(IngestChoices(stale, {{.id = "values"}, {.id = "writes"}}))));
  ExpectNothingWaits();
}

using OtherDownloadsTest = DownloadsFixture;

TEST_F(OtherDownloadsTest, DownloadsNeedClusterVersion6) {
  ingests_ssts_ = false;
  EXPECT_EQ(imports(0).BeginDownload().status().code(), Code::kFailedPrecondition);
}

TEST_F(OtherDownloadsTest, DownloadsOutlastTheTtlUnlessSpaceIsShort) {
  constexpr std::size_t kCharge = std::size_t{512} << 10;
  import_options_.ttl = Seconds(2);
  import_options_.max_sst_bytes = 2 * kCharge;
  Download(0, {.id = "first"}, Family::kWrite, Now());
  world_.RunFor(Seconds(10));
  EXPECT_EQ(imports(0).waiting_sst_bytes(), kCharge);
  Download(0, {.id = "second"}, Family::kWrite, Now());
  world_.RunFor(Seconds(10));
  EXPECT_EQ(imports(0).waiting_sst_bytes(), kCharge);
  world_.RunFor(Seconds(16));
  EXPECT_EQ(imports(0).waiting_sst_bytes(), 0U);
}

TEST_F(OtherDownloadsTest, ARegionIsRestoringDuringItsDownloadsAndShortlyAfter) {
  RestoringRegions& restoring = imports(0).restoring();
  restoring.BeginDownload(kRegion);
  world_.RunFor(2 * RestoringRegions::kGracePeriod);
  restoring.BeginDownload(RegionId(99));
  EXPECT_TRUE(restoring.Contains(kRegion));
  restoring.EndDownload(kRegion);
  world_.RunFor(RestoringRegions::kGracePeriod / 2);
  EXPECT_TRUE(restoring.Contains(kRegion));
  world_.RunFor(RestoringRegions::kGracePeriod);
  EXPECT_FALSE(restoring.Contains(kRegion));
}

TEST_F(OtherDownloadsTest, RawPairsWithATtlGetTheSameExpiryOnAllReplicas) {
  import_options_.batch_bytes = 100;
  for (std::size_t i = 0; i < kStores; ++i) {
    auto stream = imports(i).Begin(kRegion, /*on_progress=*/nullptr, ImportKind::kEncodedRaw);
    for (int row = 0; row < kRows; ++row) ASSERT_TRUE(stream->AddRaw(RowKey(row), "v", 1000).ok());
    ASSERT_TRUE(Stage(i, "id", std::move(stream)).ok());
    world_.RunFor(Seconds(2));
  }
  Must(Ingest(leader_));
  ExpectNothingWaits();
  const std::string key = mvcc::LockKey(RowKey(kRows - 1));
  const std::string stored = processes_[0].engine->Get(Family::kDefault, key).value().value_or("");
  EXPECT_GE(DecodeRawValue(stored).value().expires_at, 1000U);
  for (const Process& process : processes_)
    EXPECT_EQ(process.engine->Get(Family::kDefault, key).value(), stored);
}

}  // namespace
}  // namespace rutile::kv
