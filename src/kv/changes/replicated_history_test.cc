// Tests that raw history takes part in snapshots, repairs and GC, on simulated stores.

#include <gtest/gtest.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "kv/changes/history_metadata.h"
#include "kv/changes/raw_history.h"
#include "kv/gc/gc_worker.h"
#include "kv/raw/raw_value.h"
#include "kv/testing/txn_stores.h"

namespace rutile::kv {
namespace {

class ReplicatedHistoryTest : public testing::TxnStores {
 protected:
  static std::string RawKey(std::size_t number) {
    return codec::EncodeMemcomparable(Key("raw" + std::to_string(number)));
  }
  void PutRaw(std::size_t keys, mvcc::Timestamp timestamp, std::size_t value_bytes = 1) {
    store::Command command{.timestamp = timestamp.value()};
    for (std::size_t n = 0; n < keys; ++n) {
      command.mutations.push_back(
          {.key = RawKey(n), .value = EncodeRawValue(std::string(value_bytes, 'v'), 0)});
    }
    std::optional<bool> is_written;
    store(leader_).Write(Header(), std::move(command), [&](const store::WriteOutcome& outcome) {
      is_written = std::holds_alternative<store::CommandResult>(outcome);
    });
    world_.RunUntil([&] { return is_written.has_value(); }, Seconds(10));
    ASSERT_EQ(is_written, true);
  }
  // Returns whether all stores come to have `expected` readable history records.
  bool HistoryReaches(std::size_t expected) {
    const auto has_expected = [&](std::size_t i) {
      const auto snapshot = processes_[i].engine->GetSnapshot();
      const auto records = snapshot->NewIterator(engine::ColumnFamily::kWrite,
                                                 RawHistoryBounds({StartKeyOf(0), StartKeyOf(1)}));
      std::size_t count = 0;
      for (records->Seek(""); records->Valid(); records->Next()) ++count;
      return records->status().ok() && count == expected && processes_[i].damage->empty() &&
             store(i).damage().empty() && processes_[i].engine->LostRanges().empty();
    };
    for (int second = 0; second < 60; ++second) {
      world_.RunFor(Seconds(1));
      if (has_expected(0) && has_expected(1) && has_expected(2)) return true;
    }
    return false;
  }
  // Damages an SST of the write CF on a follower, which is then rebuilt from a snapshot.
  std::size_t DamageFollower(std::string first, std::string last) {
    world_.RunFor(Seconds(1));
    const std::size_t follower = (leader_ + 1) % kStores;
    processes_[follower].damage->push_back({.family = engine::ColumnFamily::kWrite,
                                            .first = std::move(first),
                                            .last = std::move(last),
                                            .what = "a bad block"});
    return follower;
  }
  void StartGc() {
    sim::Machine& machine = *processes_[leader_].machine;
    worker_ = std::make_unique<GcWorker>(
        GcWorker::Deps{.store = store(leader_),
                       .engine = *processes_[leader_].engine,
                       .scheduler = kv().scheduler(),
                       .executor = machine.NewExecutor("gc"),
                       .clock = machine.clock(),
                       .logger = logger_,
                       .safe_point = [this] { return safe_point_; }},
        GcWorker::Options{.region = {.scan_records = 50, .remove_records = 2}});
    worker_->Start();
  }

  mvcc::Timestamp safe_point_;
  std::unique_ptr<GcWorker> worker_;
};

TEST_F(ReplicatedHistoryTest, DamagedHistoryIsRestoredFromASnapshotWithSsts) {
  Write({Key("transactional")}, "value");
  const mvcc::Timestamp first = Now();
  PutRaw(10, first, 30'000);
  PutRaw(10, Now(), 30'000);
  PutRaw(10, Now(), 30'000);
  const std::string record = RawHistoryKey(RawKey(3), first);
  const std::size_t follower = DamageFollower(record, record);
  EXPECT_TRUE(HistoryReaches(30));
  const auto snapshot = processes_[follower].engine->GetSnapshot();
  EXPECT_EQ(ReadHistoryMetadata(*snapshot, kRegion).value().raw_since, first);
}

TEST_F(ReplicatedHistoryTest, AnSstWithBothHistoryAndVersionsIsRepaired) {
  Write({Key("transactional")}, "value");
  const mvcc::Timestamp first = Now();
  PutRaw(10, first);
  DamageFollower(RawHistoryKey(RawKey(3), first), mvcc::VersionKey(Key("z"), first));
  EXPECT_TRUE(HistoryReaches(10));
}

TEST_F(ReplicatedHistoryTest, ReplicasThatEachLackAnOldValueFetchItsRecordsFromEachOther) {
  PutRaw(10, Now());
  world_.RunFor(Seconds(1));
  for (std::size_t i = 0; i < kStores; ++i) {
    const std::string key = codec::DataKey(RawKey(i));
    processes_[i].damage->push_back({.first = key, .last = key, .what = "a bad block"});
  }
  PutRaw(10, Now());
  PutRaw(10, Now());
  EXPECT_TRUE(HistoryReaches(30));
}

TEST_F(ReplicatedHistoryTest, GcRemovesTheRecordsAtOrBelowTheSafePoint) {
  StartGc();
  PutRaw(100, Now());
  const mvcc::Timestamp second = Now();
  PutRaw(100, second);
  PutRaw(70, Now());
  safe_point_ = second;
  EXPECT_TRUE(HistoryReaches(70));
  PutRaw(1, mvcc::Timestamp());  // The setting has been turned off.
  safe_point_ = Now();
  EXPECT_TRUE(HistoryReaches(0));
  EXPECT_EQ(CountOf(engine::ColumnFamily::kDefault).front(), 100U);
}

TEST_F(ReplicatedHistoryTest, GcRemovesHistoryWhenItSkipsTheScanOfVersions) {
  StartGc();
  for (int n = 0; n < 60; ++n) Write({Key(std::to_string(n))}, "value");
  safe_point_ = Now();
  PutRaw(1, Now());
  ASSERT_TRUE(world_.RunUntil([&] { return worker_->totals().regions == 1; }, Seconds(10)));
  EXPECT_TRUE(HistoryReaches(1));
  safe_point_ = Now();
  EXPECT_TRUE(HistoryReaches(0));
  EXPECT_EQ(worker_->totals().regions, 1U);
}

}  // namespace
}  // namespace rutile::kv
