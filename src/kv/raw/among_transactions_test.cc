// Tests that raw and transactional writes in API V1 leave the keys of the other kind whole, on
// simulated stores.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "codec/keys.h"
#include "kv/changes/timestamped_writes.h"
#include "kv/gc/raw_key_survey.h"
#include "kv/raw/raw_kv.h"
#include "kv/region_metadata.h"
#include "kv/testing/txn_stores.h"
#include "mvcc/records.h"

namespace rutile::kv {
namespace {

class RawAmongTransactions : public testing::TxnStores {
 protected:
  void SetUp() override {
    TxnStores::SetUp();
    if (IsSkipped()) return;
    auto& machine = *processes_[leader_].machine;
    writes_.emplace(
        TimestampedWrites::Options(),
        TimestampedWrites::Deps{
            .store = store(leader_),
            .executor = machine.NewExecutor("raw"),
            .timestamps = [this](auto, auto done) { timestamp_done_ = std::move(done); },
            .is_supported = [] { return true; }});
    raw_.emplace(store(leader_), machine.clock(), RawLimits(), codec::ApiVersion::kV1, &*writes_,
                 &kv().scheduler());
  }

  // Returns a callback whose reply Outcome() waits for.
  template <class T = Done>
  RawDone<T> Reply() {
    return [this](const RawReply<T>& reply) {
      outcome_ = "done";
      if (const auto* status = std::get_if<Status>(&reply)) outcome_ = status->ToString();
      if (const auto* error = std::get_if<store::RegionError>(&reply)) outcome_ = ToString(*error);
    };
  }
  std::string Outcome() {
    world_.RunUntil([&] { return !outcome_.empty(); }, Seconds(10));
    return std::exchange(outcome_, "");
  }
  void StartDeletion() { raw_->DeleteRange(Header(), StartKeyOf(0), StartKeyOf(1), Reply()); }
  // Writes the long value under `key_`, and returns the raw key at which it is stored.
  std::string Prewrite() {
    start_ = Now();
    Must(Await(&TxnKv::Prewrite, Puts({key_}, long_value_, start_)));
    return std::string(codec::UserKey(mvcc::VersionKey(key_, start_)));
  }
  void Commit() {
    Must(Await(&TxnKv::Commit,
               txn::CommitRequest{.keys = {key_}, .start_ts = start_, .commit_ts = Now()}));
  }

  void StartSurvey() {
    if (!survey_)
      survey_.emplace(store(leader_), processes_[leader_].machine->NewExecutor("survey"));
    survey_->Start(kRegion);
  }
  bool IsKnownToLackRawKeys() {
    world_.RunFor(Seconds(1));
    const auto metadata = ReadMetaRecord(*processes_[leader_].engine, codec::SafePointKey(kRegion),
                                         DecodeRegionMetadata);
    return metadata.value().raw_keys == RawKeys::kNone;
  }

  const std::string key_ = Key("k");
  const std::string long_value_ = std::string(400, 'v');
  mvcc::Timestamp start_;
  std::optional<TimestampedWrites> writes_;
  std::optional<RawKv> raw_;
  std::optional<RawKeySurvey> survey_;
  std::string outcome_;
  TimestampDone timestamp_done_;
};

TEST_F(RawAmongTransactions, ARangeDeletionRemovesOnlyTheRawKeys) {
  Write({key_}, long_value_);
  std::vector<RawPair> pairs(1500);
  for (std::size_t i = 0; i < pairs.size(); ++i) pairs[i].key = StartKeyOf(0) + std::to_string(i);
  raw_->Put(Header(), std::move(pairs), Reply());
  ASSERT_EQ(Outcome(), "done");
  StartDeletion();
  EXPECT_EQ(Outcome(), "done");
  EXPECT_EQ(Read(key_, Now()), long_value_);
  world_.RunFor(Seconds(1));
  EXPECT_THAT(CountOf(engine::ColumnFamily::kDefault), ::testing::Each(1));
}

TEST_F(RawAmongTransactions, ARegionIsKnownToLackRawKeysUntilOneIsWritten) {
  Write({key_}, long_value_);
  StartSurvey();
  Write({Key("during")}, long_value_);
  EXPECT_TRUE(IsKnownToLackRawKeys());
  raw_->Put(Header(), {{.key = StartKeyOf(0) + "raw"}}, Reply());
  ASSERT_EQ(Outcome(), "done");
  EXPECT_FALSE(IsKnownToLackRawKeys());
  StartSurvey();
  EXPECT_FALSE(IsKnownToLackRawKeys());
}

TEST_F(RawAmongTransactions, ARegionThatIsKnownToLackRawKeysIsDroppedWithoutAScan) {
  Write({key_}, long_value_);
  StartSurvey();
  ASSERT_TRUE(IsKnownToLackRawKeys());
  processes_[leader_].damage->push_back({.first = codec::DataKey(StartKeyOf(0)),
                                         .last = codec::DataKey(StartKeyOf(1)),
                                         .what = "a scan would fail here",
                                         .scrub_steps = 1000});
  bool is_removed = false;
  kv().DeleteRange(Header(), Key("a"), Key("z"), /*notify_only=*/false,
                   [&](const TxnReply<RangeRemoved>& reply) {
                     is_removed = std::holds_alternative<RangeRemoved>(reply);
                   });
  world_.RunFor(Seconds(1));
  EXPECT_TRUE(is_removed);
}

TEST_F(RawAmongTransactions, ARawWriteAtAnyMomentOfASurveyIsNotMissed) {
  for (int delay = 0; delay < 40; ++delay) {
    StartSurvey();
    world_.RunFor(Microseconds(100) * delay);
    raw_->Put(Header(), {{.key = StartKeyOf(0) + "raw"}}, Reply());
    ASSERT_EQ(Outcome(), "done");
    EXPECT_FALSE(IsKnownToLackRawKeys()) << delay;
    raw_->Delete(Header(), {StartKeyOf(0) + "raw"}, Reply());
    ASSERT_EQ(Outcome(), "done");
  }
}

TEST_F(RawAmongTransactions, ARangeThatHoldsOnlyTheValueOfALockLeavesIt) {
  const std::string at = Prewrite();
  raw_->DeleteRange(Header(), at, at + '\0', Reply());
  EXPECT_EQ(Outcome(), "done");
  Commit();
  EXPECT_EQ(Read(key_, Now()), long_value_);
}

TEST_F(RawAmongTransactions, APrewriteThatIsNotAppliedYetKeepsItsValue) {
  start_ = Now();
  kv().Prewrite(Header(), Puts({key_}, long_value_, start_), [](const auto&) {});
  bool is_refused = false;
  raw_->Delete(
      Header(), {std::string(codec::UserKey(mvcc::VersionKey(key_, start_)))},
      [&](const RawReply<Done>& reply) { is_refused = !std::holds_alternative<Done>(reply); });
  StartDeletion();
  EXPECT_EQ(Outcome(), "done");
  Commit();
  EXPECT_EQ(Read(key_, Now()), long_value_);
  EXPECT_TRUE(is_refused);
}

TEST_F(RawAmongTransactions, NoPrewriteGetsBetweenTheCheckAndTheProposal) {
  raw_->hold().Begin();
  StartDeletion();
  EXPECT_TRUE(std::holds_alternative<store::RegionError>(
      Await(&TxnKv::Prewrite, Puts({key_}, long_value_, Now()))));
  raw_->hold().End();
  Write({key_}, long_value_);
  EXPECT_EQ(Outcome(), "done");
  EXPECT_EQ(Read(key_, Now()), long_value_);
}

TEST_F(RawAmongTransactions, AnImportIsRefusedOrKeepsItsValue) {
  const auto start_import = [this](bool* is_refused) {
    const mvcc::Timestamp start = Now();
    const auto key_at = [&](mvcc::Timestamp ts) {
      return std::string(codec::UserKey(mvcc::VersionKey(key_, ts)));
    };
    store::Command command{.is_import = true};
    command.mutations = {{.key = key_at(start), .value = long_value_},
                         {.family = engine::ColumnFamily::kWrite,
                          .key = key_at(Now()),
                          .value = mvcc::EncodeWrite({.start_ts = start})}};
    writes_->Write(Header(), std::move(command), [is_refused](const store::WriteOutcome& outcome) {
      *is_refused = std::holds_alternative<store::RegionError>(outcome);
    });
  };
  bool is_refused = false;
  raw_->hold().Begin();
  StartDeletion();
  start_import(&is_refused);
  EXPECT_TRUE(is_refused);
  raw_->hold().End();
  EXPECT_EQ(Outcome(), "done");

  // This one is applied between the deletion's check and its proposal.
  start_import(&is_refused);
  raw_->hold().Begin();
  StartDeletion();
  timestamp_done_(Now());
  world_.RunFor(Seconds(1));
  raw_->hold().End();
  EXPECT_EQ(Outcome(), "done");
  EXPECT_EQ(Read(key_, Now()), long_value_);
}

TEST_F(RawAmongTransactions, ACheckDoesNotOutliveItsTerm) {
  const auto lead = [this](std::size_t to) {
    store(leader_).TransferLeadership(kRegion, PeerOf(0, to));
    world_.RunFor(Seconds(2));
    leader_ = to;
  };
  const std::size_t first = leader_;
  raw_->hold().Begin();
  StartDeletion();
  world_.RunFor(Seconds(1));
  lead((first + 1) % kStores);
  Write({key_}, long_value_);
  lead(first);
  raw_->hold().End();
  EXPECT_NE(Outcome(), "done");
  EXPECT_EQ(Read(key_, Now()), long_value_);
}

TEST_F(RawAmongTransactions, WritesAtTheKeyOfAValueAreRefused) {
  std::string at = Prewrite();
  Commit();
  const auto is_refused = ::testing::HasSubstr("holds a value of a transactional key");
  raw_->Put(Header(), {{at + "other", "v"}, {at, "v"}}, Reply());
  EXPECT_THAT(Outcome(), is_refused);
  raw_->Delete(Header(), {at}, Reply());
  EXPECT_THAT(Outcome(), is_refused);
  raw_->CompareAndSwap(Header(), {.key = at, .value = "v"}, Reply<store::CommandResult>());
  EXPECT_THAT(Outcome(), is_refused);
  EXPECT_EQ(Read(key_, Now()), long_value_);
  // A key that only has the same form is an ordinary raw key.
  ++at.back();
  raw_->Put(Header(), {{at, "v"}}, Reply());
  EXPECT_EQ(Outcome(), "done");
}

TEST_F(RawAmongTransactions, DamageInTheExtraColumnFamiliesIsRepairedFromASnapshot) {
  Write({key_}, long_value_);
  const std::string key = StartKeyOf(0) + "raw";
  for (const RawCf cf : codec::kExtraRawCfs) {
    // These values are large enough for a snapshot with SSTs.
    raw_->Put(Header(), {{key, std::string(900'000, 'v')}}, Reply(), cf);
    ASSERT_EQ(Outcome(), "done");
  }
  auto& follower = processes_[(leader_ + 1) % kStores];
  for (const RawCf last : {RawCf::kLock, RawCf::kDefault}) {
    world_.RunFor(Seconds(1));
    follower.damage->push_back({.first = codec::DataKey(key, RawCf::kLock),
                                .last = codec::DataKey(key, last),
                                .what = "a bad block"});
    world_.RunFor(Seconds(40));
    EXPECT_TRUE(follower.damage->empty());
    EXPECT_TRUE(follower.engine->LostRanges().empty());
    for (const RawCf cf : codec::kExtraRawCfs) {
      const auto stored =
          follower.engine->Get(engine::ColumnFamily::kDefault, codec::DataKey(key, cf));
      EXPECT_TRUE(stored.ok() && stored.value());
    }
  }
}

// Adds a transactional API that shares the tracker of raw writes, as on a node.
class TransactionsAmongRaw : public RawAmongTransactions {
 protected:
  void SetUp() override {
    RawAmongTransactions::SetUp();
    if (IsSkipped()) return;
    remover_.emplace(store(leader_), writes_->executor(), TxnLimits(), TimestampSource(),
                     &*writes_);
  }

  void StartRemoval() {
    commands_ = 0;
    remover_->DeleteRange(Header(), Key("a"), Key("z"), /*notify_only=*/false,
                          [this](const TxnReply<RangeRemoved>& reply) {
                            is_removed_ = std::holds_alternative<RangeRemoved>(reply);
                          });
  }
  // Gives each command of the removal its timestamp, and returns whether the removal succeeded.
  bool FinishRemoval() {
    while (world_.RunUntil([&] { return is_removed_ || timestamp_done_; }, Seconds(10)) &&
           !is_removed_) {
      ++commands_;
      std::exchange(timestamp_done_, {})(Now());
    }
    world_.RunFor(Seconds(1));
    return std::exchange(is_removed_, std::nullopt).value_or(false);
  }
  // Returns a raw key that lies among the values of the transactional keys that begin with `text`.
  static std::string RawKeyAt(const std::string& text) {
    return codec::EncodeMemcomparable(Key(text)) + "raw";
  }
  void StartPut(const std::string& key) { raw_->Put(Header(), {{key, "v"}}, Reply()); }
  void ExpectOnlyRawKeys(std::size_t count) {
    EXPECT_THAT(CountOf(engine::ColumnFamily::kDefault), ::testing::Each(count));
    EXPECT_THAT(CountOf(engine::ColumnFamily::kWrite), ::testing::Each(0));
    EXPECT_THAT(CountOf(engine::ColumnFamily::kLock), ::testing::Each(0));
  }
  // Writes more long values than one time slice reads or one command deletes.
  void WriteMany() {
    std::vector<std::string> keys(1200);
    for (std::size_t i = 0; i < keys.size(); ++i) {
      keys[i] = Key("k" + std::to_string(i)).append(100, '.');
    }
    // With this last byte, the values look like raw ones.
    Write(keys, long_value_ + '\0');
  }

  std::optional<TxnKv> remover_;
  std::optional<bool> is_removed_;
  int commands_ = 0;
};

TEST_F(TransactionsAmongRaw, ARangeDeletionRemovesOnlyTheTransactionalKeys) {
  WriteMany();
  Prewrite();
  std::string like_a_value(codec::UserKey(mvcc::VersionKey(Key("m"), Now())));
  raw_->Put(Header(), {{RawKeyAt("b"), "v"}, {RawKeyAt("k5"), "v"}, {like_a_value, long_value_}},
            Reply());
  ASSERT_EQ(Outcome(), "done");
  StartRemoval();
  EXPECT_TRUE(FinishRemoval());
  EXPECT_EQ(commands_, 2);
  ExpectOnlyRawKeys(3);
}

TEST_F(TransactionsAmongRaw, TheValuesOfAKeyWithManyVersionsAreRemovedAroundARawKey) {
  for (int i = 0; i < 300; ++i) {
    Write({key_}, long_value_);
    if (i != 20) continue;
    StartPut(std::string(codec::UserKey(mvcc::VersionKey(key_, Now()))) + "raw");
    ASSERT_EQ(Outcome(), "done");
  }
  StartRemoval();
  EXPECT_TRUE(FinishRemoval());
  ExpectOnlyRawKeys(1);
}

TEST_F(TransactionsAmongRaw, ARangeWithoutRawKeysTakesOneCommandDespiteRawWritesBesideIt) {
  WriteMany();
  StartPut(RawKeyAt("0"));
  StartRemoval();
  EXPECT_EQ(Outcome(), "done");
  StartPut(RawKeyAt("zz"));
  EXPECT_TRUE(FinishRemoval());
  EXPECT_EQ(commands_, 1);
  ExpectOnlyRawKeys(2);
}

TEST_F(TransactionsAmongRaw, ARawWriteThatIsNotAppliedYetKeepsItsKey) {
  Write({key_}, long_value_);
  StartPut(RawKeyAt("b"));
  StartRemoval();
  EXPECT_TRUE(FinishRemoval());
  EXPECT_EQ(Outcome(), "done");
  ExpectOnlyRawKeys(1);
}

TEST_F(TransactionsAmongRaw, ARawWriteDuringTheScanKeepsItsKey) {
  WriteMany();
  StartRemoval();
  StartPut(RawKeyAt("b"));
  EXPECT_TRUE(FinishRemoval());
  EXPECT_EQ(Outcome(), "done");
  ExpectOnlyRawKeys(1);
}

TEST_F(TransactionsAmongRaw, NoRawWriteGetsBetweenTheScanAndTheProposal) {
  Write({key_}, long_value_);
  StartRemoval();
  world_.RunFor(Seconds(1));
  StartPut(RawKeyAt("b"));
  EXPECT_THAT(Outcome(), ::testing::HasSubstr("are being deleted"));
  EXPECT_TRUE(FinishRemoval());
  StartPut(RawKeyAt("b"));
  EXPECT_EQ(Outcome(), "done");
}

}  // namespace
}  // namespace rutile::kv
