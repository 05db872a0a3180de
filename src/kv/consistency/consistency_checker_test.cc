// Tests the consistency check on replicas whose data is readable but differs.

#include "kv/consistency/consistency_checker.h"

#include <gtest/gtest.h>

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "base/random.h"
#include "codec/keys.h"
#include "engine/testing/engines.h"
#include "kv/gc/compaction_filter.h"
#include "kv/raw/raw_value.h"
#include "kv/region_metadata.h"
#include "mvcc/keys.h"
#include "mvcc/records.h"
#include "store/testing/simulated_stores.h"

namespace rutile::kv {
namespace {

class ConsistencyCheckerTest : public store::testing::SimulatedStores {
 protected:
  void StartCheckers(bool has_unique_cluster_id = true) {
    for (std::size_t i = 0; i < kStores; ++i) {
      checkers_[i] = std::make_shared<ConsistencyChecker>(
          ConsistencyChecker::Deps{.store = store(i),
                                   .engine = *processes_[i].engine,
                                   .executor = processes_[i].machine->NewExecutor("comparison"),
                                   .clock = processes_[i].machine->clock(),
                                   .logger = logger_},
          ConsistencyChecker::Options{
              .slice_bytes = 200, .time_slice_bytes = 100, .has_unique_cluster_id = [=] {
                return has_unique_cluster_id;
              }});
      checkers_[i]->Start();
    }
  }
  void RestartAll() {
    for (std::size_t i = 0; i < kStores; ++i) {
      ASSERT_TRUE(processes_[i].engine->Flush().ok());
      Kill(i);
      checkers_[i] = nullptr;
      Start(i);
    }
  }
  bool ReportsDivergence() {
    const std::vector<Problem> problems = checkers_[AwaitLeaderOf(0)]->Problems();
    return !problems.empty() && problems.back().kind == "replicas_diverged";
  }
  void PutSome(int count) {
    for (int i = 0; i < count; ++i) {
      std::optional<store::WriteOutcome> outcome;
      Put(AwaitLeaderOf(0), 0, std::to_string(++puts_), EncodeRawValue(std::string(50, 'v'), 0),
          [&](store::WriteOutcome found) { outcome = std::move(found); });
      ASSERT_TRUE(world_.RunUntil([&] { return outcome.has_value(); }, Seconds(20)));
      ASSERT_TRUE(std::holds_alternative<store::CommandResult>(*outcome));
    }
  }
  std::string KeyOfPut(int put) const { return codec::DataKey(KeyOf(0) + std::to_string(put)); }
  // Simulates a disk that has silently lost a write.
  void Lose(std::size_t i, int put) {
    engine::WriteBatch batch;
    batch.Delete(engine::ColumnFamily::kDefault, KeyOfPut(put));
    ASSERT_TRUE(processes_[i].engine->Write(batch).ok());
  }
  bool Has(std::size_t i, int put) {
    const auto found = processes_[i].engine->Get(engine::ColumnFamily::kDefault, KeyOfPut(put));
    return found.ok() && found.value().has_value();
  }
  void Falsify(std::size_t i, int put, const std::string& value) {
    engine::WriteBatch batch;
    batch.Put(engine::ColumnFamily::kDefault, KeyOfPut(put), EncodeRawValue(value, 0));
    ASSERT_TRUE(processes_[i].engine->Write(batch).ok());
  }
  // Has the leader check the region, and calls `meanwhile` every millisecond until it has finished.
  Result<RegionCheckReport> CheckNow(
      ConsistencyChecker::Request request = {.max_records = 10},
      const std::function<void()>& meanwhile = [] {}) {
    request.region = RegionOf(0);
    const auto found = std::make_shared<std::optional<Result<RegionCheckReport>>>();
    checkers_[AwaitLeaderOf(0)]->CheckNow(request,
                                          [found](const auto& report) { found->emplace(report); });
    // All of this time is less than the background check's pause between two slices.
    for (int i = 0; i < 2000 && !*found; ++i) {
      meanwhile();
      world_.RunFor(Milliseconds(1));
    }
    return found->value_or(Status(Code::kDeadlineExceeded, "the check has not finished"));
  }
  // Returns one line for each record: its key, and the start of its value on each store.
  static std::vector<std::string> Describe(const RegionCheckReport& report) {
    std::vector<std::string> lines;
    for (const RegionCheckReport::Versions& versions : report.records) {
      std::string line = versions.begin()->second.key.substr(1 + KeyOf(0).size()) + ":";
      for (std::size_t i = 0; i < kStores; ++i) {
        const auto version = versions.find(PeerOf(0, i));
        line += " " + (version == versions.end() ? "-" : version->second.prefix.substr(0, 3));
      }
      lines.push_back(line);
    }
    return lines;
  }
  std::uint64_t Differences() const {
    std::uint64_t all = 0;
    for (const auto& one : checkers_) all += one->totals().differences;
    return all;
  }

  std::shared_ptr<ConsistencyChecker> checkers_[kStores];
  int puts_ = 0;
};

TEST_F(ConsistencyCheckerTest, ADivergentFollowerIsRebuilt) {
  Begin(1);
  PutSome(20);
  StartCheckers();
  const std::size_t leader = AwaitLeaderOf(0);
  const std::size_t follower = (leader + 1) % kStores;
  world_.RunFor(Seconds(60));
  EXPECT_EQ(Differences(), 0u);
  EXPECT_GT(checkers_[leader]->totals().bytes, 20u * 50u);
  Lose(follower, 17);
  EXPECT_TRUE(world_.RunUntil([&] { return Has(follower, 17); }, Seconds(200)));
  EXPECT_GT(Differences(), 0u);
  EXPECT_TRUE(world_.RunUntil([&] { return store(follower).damage().empty(); }, Seconds(10)));
  EXPECT_EQ(AwaitLeaderOf(0), leader);
}

TEST_F(ConsistencyCheckerTest, ADivergentLeaderIsRebuilt) {
  Begin(1);
  PutSome(5);
  StartCheckers();
  const std::size_t leader = AwaitLeaderOf(0);
  Lose(leader, 3);
  EXPECT_TRUE(world_.RunUntil([&] { return Has(leader, 3); }, Seconds(200)));
}

// Two nodes that were wiped and bootstrapped the cluster again match each other, but lack the data
// of the third.
TEST_F(ConsistencyCheckerTest, WithADerivedClusterIdAReplicaThatNeverAgreedIsKept) {
  Begin(1);
  PutSome(5);
  world_.RunFor(Seconds(1));
  const std::size_t leader = AwaitLeaderOf(0);
  const std::size_t survivor = (leader + 1) % kStores;
  Lose(leader, 3);
  Lose((leader + 2) % kStores, 3);
  StartCheckers(/*has_unique_cluster_id=*/false);
  world_.RunFor(Seconds(400));
  EXPECT_TRUE(Has(survivor, 3));
  ASSERT_EQ(checkers_[survivor]->Problems().size(), 1u);
  EXPECT_EQ(checkers_[survivor]->Problems().front().kind, "history_conflict");
  EXPECT_TRUE(ReportsDivergence());

  Lose(survivor, 3);
  EXPECT_TRUE(
      world_.RunUntil([&] { return checkers_[survivor]->Problems().empty(); }, Seconds(200)));
}

TEST_F(ConsistencyCheckerTest, WithADerivedClusterIdAReplicaThatHasAgreedIsRepaired) {
  Begin(1);
  PutSome(5);
  StartCheckers(/*has_unique_cluster_id=*/false);
  world_.RunFor(Seconds(60));
  const std::size_t follower = (AwaitLeaderOf(0) + 1) % kStores;
  Lose(follower, 3);
  EXPECT_TRUE(world_.RunUntil([&] { return Has(follower, 3); }, Seconds(200)));
}

// Each of the two has a record that the other lacks.
TEST_F(ConsistencyCheckerTest, TwoThatDifferAreLeftAlone) {
  Begin(1);
  PutSome(20);
  StartCheckers();
  const std::size_t leader = AwaitLeaderOf(0);
  const std::size_t follower = (leader + 1) % kStores;
  Lose(leader, 2);
  Lose(follower, 17);
  world_.RunFor(Seconds(400));
  EXPECT_GT(Differences(), 0u);
  EXPECT_FALSE(Has(leader, 2));
  EXPECT_FALSE(Has(follower, 17));
}

TEST_F(ConsistencyCheckerTest, DivergenceIsReportedAcrossRestartsUntilAllMatch) {
  Begin(1);
  PutSome(20);
  StartCheckers();
  EXPECT_FALSE(ReportsDivergence());
  Lose(0, 2);
  Lose(1, 17);
  world_.RunFor(Seconds(100));
  EXPECT_TRUE(ReportsDivergence());
  RestartAll();
  StartCheckers();
  EXPECT_TRUE(ReportsDivergence());
  EXPECT_EQ(Differences(), 0U) << "it was not found again";
  for (std::size_t i = 0; i < kStores; ++i) {
    Lose(i, 2);
    Lose(i, 17);
  }
  world_.RunFor(Seconds(200));
  EXPECT_FALSE(ReportsDivergence());
}

// A replica that was rebuilt from the leader matches it trivially.
TEST_F(ConsistencyCheckerTest, ACopyIsNotASecondWitnessEvenAfterARestart) {
  Begin(1);
  PutSome(5);
  const std::size_t leader = AwaitLeaderOf(0);
  const std::size_t copy = (leader + 1) % kStores;
  const std::size_t other = (leader + 2) % kStores;
  Lose(leader, 3);
  processes_[copy].damage->push_back({.family = engine::ColumnFamily::kDefault,
                                      .first = KeyOfPut(1),
                                      .last = KeyOfPut(1),
                                      .what = "a bad block"});
  ASSERT_TRUE(world_.RunUntil([&] { return !Has(copy, 3) && Has(copy, 1); }, Seconds(60)));
  RestartAll();
  StartCheckers();
  world_.RunFor(Seconds(200));
  EXPECT_GT(Differences(), 0u);
  EXPECT_TRUE(Has(other, 3));
}

TEST_F(ConsistencyCheckerTest, ConcurrentWritesCauseNoMismatch) {
  Begin(1);
  StartCheckers();
  for (int i = 0; i < 60; ++i) {
    PutSome(10);
    world_.RunFor(Milliseconds(500));
  }
  EXPECT_EQ(Differences(), 0u);
  EXPECT_GT(checkers_[AwaitLeaderOf(0)]->totals().bytes, 0u);
}

TEST_F(ConsistencyCheckerTest, ARequestedCheckListsEachRecordThatDiffersOnce) {
  Begin(1);
  PutSome(30);
  StartCheckers();
  const RegionCheckReport equal = CheckNow().value();
  EXPECT_TRUE(equal.differed.IsZero() && equal.silent.empty());
  EXPECT_GT(equal.bytes, 30u * 50u);
  Lose(0, 1);
  Falsify(0, 17, "900");
  Falsify(1, 17, std::string(500, '5'));
  Lose(2, 18);
  Falsify(1, 99, "new");
  const RegionCheckReport all = CheckNow({.max_records = 4, .repairs = true}).value();
  EXPECT_EQ(Describe(all), (std::vector<std::string>{"1: - vvv vvv", "17: 900 555 vvv",
                                                     "18: vvv vvv -", "99: - new -"}));
  EXPECT_FALSE(all.has_more_records || all.outvoted);
  EXPECT_TRUE(ReportsDivergence());
  const RegionCheckReport first = CheckNow({.max_records = 1}).value();
  EXPECT_TRUE(first.records.size() == 1 && first.has_more_records);
}

TEST_F(ConsistencyCheckerTest, ARequestedCheckRebuildsAnOutvotedReplicaOnlyIfItMay) {
  Begin(1);
  PutSome(30);
  StartCheckers();
  const std::size_t follower = (AwaitLeaderOf(0) + 1) % kStores;
  Lose(follower, 3);
  EXPECT_EQ(CheckNow().value().outvoted, PeerOf(0, follower));
  world_.RunFor(Seconds(10));
  EXPECT_FALSE(Has(follower, 3));
  ASSERT_TRUE(CheckNow({.repairs = true}).ok());
  EXPECT_TRUE(world_.RunUntil([&] { return Has(follower, 3); }, Seconds(10)));
}

TEST_F(ConsistencyCheckerTest, ARequestedCheckEndsTheDivergenceOfAnIdleRegionAtOnce) {
  Begin(1);
  PutSome(5);
  StartCheckers();
  world_.RunFor(Seconds(1));
  Lose(0, 3);
  ASSERT_FALSE(CheckNow().value().differed.IsZero());
  Lose(1, 3);
  Lose(2, 3);
  ASSERT_TRUE(CheckNow().value().differed.IsZero());
  EXPECT_TRUE(checkers_[LeaderOf(0).value()]->Problems().empty());
}

TEST_F(ConsistencyCheckerTest, ARequestedCheckNamesAReplicaThatIsDownAndComparesTheOthers) {
  Begin(1);
  PutSome(30);
  StartCheckers();
  const std::size_t leader = AwaitLeaderOf(0);
  const std::size_t down = (leader + 1) % kStores;
  Kill(down);
  world_.RunFor(Seconds(3));
  const RegionCheckReport equal = CheckNow().value();
  EXPECT_TRUE(equal.silent.contains(PeerOf(0, down)) && equal.agreed.IsZero());
  Lose(leader, 1);
  Lose(leader, 9);
  EXPECT_EQ(CheckNow().value().records.size(), 2u);
}

TEST_F(ConsistencyCheckerTest, ARequestedCheckUnderWritesFindsOnlyTheRealDifference) {
  Begin(1);
  PutSome(60);
  StartCheckers();
  const std::size_t leader = AwaitLeaderOf(0);
  int writes = 0;
  const auto overwrite = [&] {
    ++writes;
    Put(leader, 0, std::to_string(10 + writes % 50), EncodeRawValue(std::to_string(writes), 0),
        [](const store::WriteOutcome&) {});
  };
  const RegionCheckReport equal = CheckNow({}, overwrite).value();
  EXPECT_TRUE(equal.differed.IsZero() && equal.silent.empty());
  EXPECT_GT(writes, 3);
  Lose(0, 5);
  EXPECT_EQ(Describe(CheckNow({.max_records = 10}, overwrite).value()),
            std::vector<std::string>{"5: - vvv vvv"});
}

TEST_F(ConsistencyCheckerTest, ARequestedCheckFailsIfTheMembersChange) {
  Begin(1);
  PutSome(200);
  StartCheckers();
  const std::size_t leader = AwaitLeaderOf(0);
  const store::MemberStep removal{store::MemberStep::Kind::kRemove,
                                  {.id = PeerOf(0, (leader + 1) % kStores)}};
  const auto remove = [&] {
    store(leader).ChangeMembers({.region = RegionOf(0)}, {removal},
                                [](const store::ChangeOutcome&) {});
  };
  EXPECT_EQ(CheckNow({}, remove).status().code(), Code::kUnavailable);
}

// An engine with the records of one region, and its compaction filter.
struct OneReplica {
  void Write(const engine::WriteBatch& batch) { engine.Write(batch); }
  DataHash HashFrom(const DataPosition& from, std::size_t slice_bytes) {
    const std::string begin = codec::DataKey(""), end = codec::DataEndKey("");
    DataHasher hasher(store::kFirstUserRegion,
                      {.snapshot = engine->GetSnapshot(),
                       .ranges = {{engine::ColumnFamily::kDefault, begin, end},
                                  {engine::ColumnFamily::kWrite, begin, end}}},
                      from, slice_bytes);
    while (true) {
      const auto found = hasher.Resume(50);
      EXPECT_TRUE(found.ok());
      if (found.value()) return *found.value();
    }
  }

  engine::testing::EngineUnderTest engine{engine::testing::EngineKind::kMemory};
  std::shared_ptr<GcCompactionFilter> filter = std::make_shared<GcCompactionFilter>(*engine);
};

engine::WriteBatch RandomRecords(SeededRandom& random) {
  engine::WriteBatch batch;
  for (int i = 0; i < 60; ++i) {
    const std::string key(1, static_cast<char>('a' + random.Next() % 8));
    const mvcc::Timestamp commit(2 + random.Next() % 100);
    constexpr mvcc::Write::Kind kKinds[] = {mvcc::Write::Kind::kPut, mvcc::Write::Kind::kDelete,
                                            mvcc::Write::Kind::kLock, mvcc::Write::Kind::kRollback};
    mvcc::Write write{.kind = kKinds[random.Next() % 4],
                      .start_ts = mvcc::Timestamp(commit.value() - 1)};
    if (write.kind == mvcc::Write::Kind::kPut) write.short_value = "value " + ToString(commit);
    batch.Put(engine::ColumnFamily::kWrite, mvcc::VersionKey(key, commit),
              mvcc::EncodeWrite(write));
  }
  const mvcc::Timestamp safe_point(random.Next() % 100);
  batch.Put(engine::ColumnFamily::kMeta, codec::SafePointKey(store::kFirstUserRegion),
            EncodeRegionMetadata({.safe_point = safe_point}));
  return batch;
}

// Versions that compaction has dropped on only one replica cause no mismatch, wherever slices end.
TEST(DataHasher, IgnoresObsoleteVersions) {
  std::uint64_t dropped = 0;
  for (std::uint64_t seed = 1; seed <= 40; ++seed) {
    SeededRandom random(seed);
    const engine::WriteBatch records = RandomRecords(random);
    OneReplica uncompacted, compacted;
    uncompacted.Write(records);
    compacted.Write(records);
    compacted.engine->SetCompactionFilter(compacted.filter);
    store::Region region{.id = store::kFirstUserRegion,
                         .peers = {{.id = PeerId(1), .store = StoreId(1)}}};
    compacted.filter->OnRegionPresent(region);
    ASSERT_TRUE(compacted.engine->Flush().ok());
    ASSERT_TRUE(compacted.engine->Compact(engine::ColumnFamily::kWrite, {}).ok());
    compacted.engine->SetCompactionFilter(nullptr);
    dropped += compacted.filter->dropped();
    DataPosition at;
    do {
      const std::size_t slice_bytes = 1 + random.Next() % 300;
      const DataHash one = uncompacted.HashFrom(at, slice_bytes);
      ASSERT_EQ(one, compacted.HashFrom(at, slice_bytes)) << "seed " << seed;
      at = one.next;
    } while (at != DataPosition());
    engine::WriteBatch loss;
    loss.Put(engine::ColumnFamily::kWrite, mvcc::VersionKey("e", mvcc::Timestamp(200)), "");
    compacted.Write(loss);
    EXPECT_NE(uncompacted.HashFrom({}, 100'000), compacted.HashFrom({}, 100'000))
        << "seed " << seed;
  }
  EXPECT_GT(dropped, 100u);
}

TEST(DataHasher, ListsAHundredVersionsOfAKeyButCoversAll) {
  const auto list = [](std::uint64_t versions) {
    OneReplica replica;
    engine::WriteBatch batch;
    for (std::uint64_t i = 0; i < versions; ++i) {
      batch.Put(engine::ColumnFamily::kWrite, mvcc::VersionKey("k", mvcc::Timestamp(999 - i)), "");
    }
    replica.Write(batch);
    DataHasher hasher(
        store::kFirstUserRegion,
        {.snapshot = replica.engine->GetSnapshot(),
         .ranges = {{engine::ColumnFamily::kWrite, codec::DataKey(""), codec::DataEndKey("")}}},
        {}, 1, /*lists=*/true);
    EXPECT_TRUE(hasher.Resume(SIZE_MAX).value());
    return hasher.TakeListed();
  };
  EXPECT_EQ(list(300).size(), 100u);
  EXPECT_NE(list(300).back().digest, list(299).back().digest);
}

TEST(ConsistencyCheckMessages, HaveGoldenBytes) {
  const auto expect = [](const ConsistencyCheckMessage& message, const std::string& bytes) {
    EXPECT_EQ(Encode(message), bytes);
    EXPECT_EQ(Encode(DecodeConsistencyCheckMessage(bytes).value()), bytes);
  };
  const DataPosition position{.range = 6, .key = "k"};
  expect(SliceQuery{RegionId(2), PeerId(3), 4, Index(5), position, 7, Index(2), 1},
         "\1\2\3\4\5\6\1k\7\2\1");
  const DataHash found{.hash = 0x4142434445464748, .records = 2, .bytes = 3, .next = position};
  expect(SliceReply{RegionId(2), PeerId(3), 4, Index(5), found, true},
         "\2\2\3\4\5HGFEDCBA\2\3\6\1k\1");
  const ListedRecord record{1, engine::ColumnFamily::kLock, "k", 0x4142434445464748, "v", 9, "d"};
  expect(SliceReply{RegionId(2), PeerId(3), 4, Index(5), found, true, {record}},
         "\2\2\3\4\5HGFEDCBA\2\3\6\1k\1\1\1\1kHGFEDCBA\1v\11\1d");
  expect(SliceVerdict{RegionId(2), PeerId(3), Index(5)}, "\3\2\3\5");
  expect(CheckOutcome{RegionId(2), Index(3), Index(5)}, "\4\2\3\5");
  EXPECT_EQ(store::EncodeCheckRecord({Index(1), Index(2), Index(3)}), "\1\2\3");
}

}  // namespace
}  // namespace rutile::kv
