// Tests that the memory of the log path is charged exactly once, to the byte, until its last holder
// releases it.

#include "store/log/log_memory.h"

#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "base/log_slice.h"
#include "store/log/log_ages.h"
#include "store/peer_message.h"
#include "store/testing/simulated_stores.h"

namespace rutile::store {
namespace {

constexpr std::size_t kEntryOverhead = Entry::kOverheadBytes;

TEST(LogMemory, TheChargeFollowsThePayloadAndOutlivesTheLogMemory) {
  auto memory = std::make_unique<LogMemory>(1000);
  const std::shared_ptr<const MemoryQuota> quota = memory->quota();
  std::optional<QuotaCharge> reserved = memory->TryReserve(100);
  ASSERT_TRUE(reserved.has_value());
  EXPECT_EQ(100 + kEntryOverhead, quota->used_bytes());
  Bytes kept = memory->Adopt(std::string(100, 'x'), std::move(*reserved));
  EXPECT_EQ(100 + kEntryOverhead, quota->used_bytes());
  // A shared payload is charged once, and in full while any slice of it is held.
  Bytes part = kept.Slice(10, 20);
  kept = Bytes();
  EXPECT_EQ(100 + kEntryOverhead, quota->used_bytes());
  EXPECT_EQ(std::string(20, 'x'), part.view());
  memory = nullptr;
  part = Bytes();
  EXPECT_EQ(0u, quota->used_bytes());
}

TEST(LogMemory, ExistingDataIsChargedBeyondTheLimitAndWritesAreRejected) {
  LogMemory memory(1000);
  const Bytes own = memory.Adopt(std::string(500, 'x'), QuotaCharge());
  const Bytes copy = memory.Copy(std::string(900, 'y'), 3);
  EXPECT_EQ(500 + 900 + 4 * kEntryOverhead, memory.used_bytes());
  EXPECT_FALSE(memory.TryReserve(1).has_value());
  EXPECT_EQ(1u, memory.rejected_writes());
}

TEST(LogMemory, TheWriteDelayGrowsWithUsageBeyondSevenEighths) {
  LogMemory memory(800);
  const std::size_t threshold = 700 - kEntryOverhead;
  const Bytes at_threshold = memory.Adopt(std::string(threshold, 'x'), QuotaCharge());
  EXPECT_EQ(Duration(), memory.WriteDelay());
  const Bytes half = memory.Adopt(std::string(50 - kEntryOverhead, 'x'), QuotaCharge());
  EXPECT_EQ(Milliseconds(50), memory.WriteDelay());
  const Bytes full = memory.Adopt(std::string(50 - kEntryOverhead, 'x'), QuotaCharge());
  EXPECT_EQ(Milliseconds(100), memory.WriteDelay());
  const Bytes beyond = memory.Adopt(std::string(500, 'x'), QuotaCharge());
  EXPECT_EQ(Milliseconds(100), memory.WriteDelay());
}

TEST(LogMemory, EntriesOfAMessageAreCountedUntilTheLastIsGone) {
  raft::Message message{.from = PeerId(1), .to = PeerId(2), .term = Term(1)};
  message.slice.prev = {Term(1), Index(5)};
  for (std::uint64_t i = 6; i < 9; ++i) {
    message.slice.entries.push_back(
        {{Term(1), Index(i)}, EntryType::kNormal, Bytes(std::string(1000, 'x'))});
  }
  const std::string bytes = Encode(RaftEnvelope{.region = RegionId(7), .message = message});
  LogMemory memory(1 << 20);
  PeerMessage decoded = DecodePeerMessage(bytes, &memory).value();
  LogSlice slice = std::move(std::get<RaftEnvelope>(decoded).message.slice);
  decoded = StoreHeartbeat();
  EXPECT_GE(memory.used_bytes(), 3 * (1000 + kEntryOverhead));
  EXPECT_LE(memory.used_bytes(), 3 * (1000 + kEntryOverhead) + 20);
  const Entry last = slice.entries.back();
  slice = {};
  EXPECT_GE(memory.used_bytes(), 3 * (1000 + kEntryOverhead));
  EXPECT_EQ(std::string(1000, 'x'), last.payload.view());
}

TEST(LogMemory, RequestsOneEvictionAtATime) {
  LogMemory memory(1000);
  int requested = 0;
  memory.SetOnPressure([&requested] { ++requested; });
  Bytes held = memory.Copy(std::string(700, 'x'), 0);
  EXPECT_EQ(0, requested);
  EXPECT_FALSE(memory.needs_eviction());
  {
    const Bytes more = memory.Copy(std::string(60, 'x'), 0);
    EXPECT_EQ(1, requested);
    EXPECT_TRUE(memory.needs_eviction());
    memory.Copy(std::string(1, 'x'), 0);
    EXPECT_EQ(1, requested);
    memory.EndEviction();  // The eviction did not free enough.
    EXPECT_EQ(2, requested);
  }
  memory.EndEviction();
  EXPECT_EQ(2, requested);
  // A rejected write also requests an eviction. It does not fit into the 300 free bytes.
  EXPECT_FALSE(memory.TryReserve(400).has_value());
  EXPECT_EQ(3, requested);
  EXPECT_TRUE(memory.needs_eviction());
  held = memory.Copy(std::string(500, 'x'), 0);
  EXPECT_FALSE(memory.needs_eviction());
}

TEST(LogMemory, StaysScarceUntilTheEvictionEnds) {
  LogMemory memory(800);
  Bytes held = memory.Copy(std::string(700, 'x'), 0);
  EXPECT_FALSE(memory.scarce());
  const Bytes more = memory.Copy("x", 0);
  EXPECT_TRUE(memory.scarce());
  held = Bytes();
  EXPECT_TRUE(memory.scarce());
  memory.EndEviction();
  EXPECT_FALSE(memory.scarce());
}

TEST(LogAges, FindsTheLastEntryOlderThanAnAge) {
  LogAges ages;
  const auto record = [&](std::uint64_t first, std::uint64_t last, std::uint64_t age) {
    ages.Record(Index(first), Index(last), age, 10, 1000);
  };
  EXPECT_EQ(Index(), ages.OlderThan(5000));
  record(1, 4, 100);
  record(1, 5, 105);  // This shares the first sample.
  record(1, 5, 200);  // There are no new entries.
  record(1, 9, 300);
  EXPECT_EQ(Index(), ages.OlderThan(99));
  EXPECT_EQ(Index(5), ages.OlderThan(100));
  EXPECT_EQ(Index(5), ages.OlderThan(299));
  EXPECT_EQ(Index(9), ages.OlderThan(300));
  record(1, 7, 400);  // The log was truncated to 6 and has grown again.
  EXPECT_EQ(Index(5), ages.OlderThan(399));
  EXPECT_EQ(Index(7), ages.OlderThan(400));
  record(6, 8, 500);  // The entries up to 5 were evicted.
  EXPECT_EQ(Index(), ages.OlderThan(399));
  EXPECT_EQ(Index(7), ages.OlderThan(499));
  record(9, 8, 600);  // All entries were evicted.
  EXPECT_EQ(0u, ages.size());
}

TEST(LogAges, StaysSmallWhileOtherLogsGrow) {
  LogAges ages;
  for (std::uint64_t i = 1; i <= 10'000; ++i) {
    ages.Record(Index(1), Index(i), 100 * i, 10, 1000);
    ASSERT_LE(ages.size(), 12u);
  }
  EXPECT_EQ(Index(9995), ages.OlderThan(999'500));
}

// --- On simulated stores: no operation on a log leaks charged memory.

class LogMemoryOfStores : public testing::SimulatedStores {
 protected:
  // Makes the stores evict every entry as soon as they can.
  void KeepNothing() {
    options_.cached_log_bytes = 0;
    options_.log_compaction_interval = Milliseconds(100);
  }
  void PutMany(std::size_t i, std::uint64_t number, int count, std::size_t bytes) {
    for (int n = 0; n < count; ++n) {
      Put(i, number, std::to_string(n), std::string(bytes, 'v'),
          [this](const WriteOutcome& outcome) { served_ += outcome.index() == 0 ? 1 : 0; });
    }
  }
  std::size_t Used(std::size_t i) { return store(i).log_memory().used_bytes(); }
  ReplicaStatus Replica(std::size_t i) { return Replicas(i).front(); }

  int served_ = 0;
};

TEST_F(LogMemoryOfStores, EqualsTheEntryCacheSizeWhenIdle) {
  options_.hibernate_regions = false;  // A hibernated region caches nothing.
  Begin(1);
  const std::size_t leader = AwaitLeaderOf(0);
  PutMany(leader, 0, 50, 1000);
  world_.RunFor(Seconds(1));
  ASSERT_EQ(50, served_);
  // The metrics have recorded the writes.
  const LogMetrics& metrics = store(leader).log_metrics();
  EXPECT_EQ(50u, metrics.commit_time.Read().count);
  EXPECT_GE(metrics.apply_time.Read().count, 1u);
  EXPECT_GE(metrics.appends.value(), 2u);
  EXPECT_EQ(0u, metrics.cold_reads.value());
  EXPECT_EQ(Replica(leader).resident_bytes, store(leader).log_totals().cached_bytes);
  EXPECT_EQ(1u, Replica(leader).log_segments);
  EXPECT_EQ(Replica(leader).last, Replica(leader).submitted);
  // The leader's empty entry is not charged.
  EXPECT_EQ(Replica(leader).resident_bytes - kEntryOverhead, Used(leader));
  for (std::size_t i = 0; i < kStores; ++i) {
    // Entries that arrived in messages are charged a few extra bytes each.
    EXPECT_GE(Used(i), Replica(i).resident_bytes - kEntryOverhead);
    EXPECT_LE(Used(i), Replica(i).resident_bytes + 50 * 8);
  }
}

TEST_F(LogMemoryOfStores, NothingIsLeftAfterEviction) {
  KeepNothing();
  Begin(3);
  for (std::uint64_t n = 0; n < 3; ++n) {
    const std::size_t leader = AwaitLeaderOf(n);
    PutMany(leader, n, 20, 1000);
    EXPECT_GT(Used(leader), 20'000u);
  }
  world_.RunFor(Seconds(2));
  ASSERT_EQ(60, served_);
  for (std::size_t i = 0; i < kStores; ++i) EXPECT_EQ(0u, Used(i));
}

TEST_F(LogMemoryOfStores, AHibernatedRegionHoldsNothing) {
  Begin(1);
  PutMany(AwaitLeaderOf(0), 0, 20, 1000);
  world_.RunFor(Milliseconds(500));
  for (std::size_t i = 0; i < kStores; ++i) EXPECT_GT(Used(i), 20'000u);
  world_.RunFor(Seconds(2));
  for (std::size_t i = 0; i < kStores; ++i) EXPECT_EQ(0u, Used(i));
}

TEST_F(LogMemoryOfStores, NothingIsLeftAfterCompaction) {
  options_.hibernate_regions = false;
  options_.kept_log_entries = 0;
  Begin(1);
  PutMany(AwaitLeaderOf(0), 0, 20, 1000);
  world_.RunFor(Seconds(1));
  for (std::size_t i = 0; i < kStores; ++i) {
    EXPECT_GT(Used(i), 20'000u);
    ASSERT_TRUE(processes_[i].engine->Flush().ok());
  }
  world_.RunFor(Seconds(3));
  for (std::size_t i = 0; i < kStores; ++i) EXPECT_EQ(0u, Used(i));
}

TEST_F(LogMemoryOfStores, NothingIsLeftAfterTruncation) {
  KeepNothing();
  Begin(1);
  const std::size_t leader = AwaitLeaderOf(0);
  for (std::size_t i = 0; i < kStores; ++i) {
    if (i != leader) network_.Partition({StoreId(leader + 1)}, {StoreId(i + 1)});
  }
  PutMany(leader, 0, 20, 1000);
  world_.RunFor(Milliseconds(200));
  // Each entry is charged once, although a proposal, the entry cache and the log writer have used
  // it.
  EXPECT_EQ(Replica(leader).resident_bytes, Used(leader));
  EXPECT_GT(Used(leader), 20'000u);
  world_.RunFor(Seconds(5));
  // Another store has become the leader in the meantime, and overwrites these entries.
  network_.HealAll();
  world_.RunFor(Seconds(5));
  ASSERT_NE(leader, LeaderOf(0));
  EXPECT_EQ(0, served_);
  EXPECT_EQ(0u, Used(leader));
}

TEST_F(LogMemoryOfStores, NothingIsLeftAfterASnapshot) {
  options_.kept_log_entries = 0;
  Begin(1);
  const std::size_t leader = AwaitLeaderOf(0);
  PutMany(leader, 0, 20, 1000);
  world_.RunFor(Seconds(1));
  const std::size_t behind = (leader + 1) % kStores;
  Kill(behind);
  PutMany(leader, 0, 20, 1000);
  world_.RunFor(Seconds(1));
  // The store loads its own log at startup. The others then compact the entries that it lacks.
  Start(behind);
  EXPECT_GT(Used(behind), 20'000u);
  network_.Partition({StoreId(behind + 1)},
                     {StoreId(leader + 1), StoreId(3 - leader - behind + 1)});
  for (std::size_t i = 0; i < kStores; ++i) {
    if (i != behind) {
      ASSERT_TRUE(processes_[i].engine->Flush().ok());
    }
  }
  world_.RunFor(Seconds(3));
  network_.HealAll();
  world_.RunFor(Seconds(5));
  EXPECT_EQ(Replica(behind).applied, Replica(AwaitLeaderOf(0)).applied);
  EXPECT_LT(Used(behind), 10'000u);
}

TEST_F(LogMemoryOfStores, NothingIsLeftOfAReplicaThatIsDestroyed) {
  options_.hibernate_regions = false;  // A hibernated region caches nothing.
  Begin(1);
  const std::size_t leader = AwaitLeaderOf(0);
  PutMany(leader, 0, 20, 1000);
  world_.RunFor(Seconds(1));
  const std::size_t other = (leader + 1) % kStores;
  EXPECT_GT(Used(other), 20'000u);
  bool removed = false;
  store(leader).ChangeMembers(
      {.region = RegionOf(0)},
      {{.kind = MemberStep::Kind::kRemove, .peer = {.id = PeerOf(0, other)}}},
      [&removed](const ChangeOutcome& outcome) {
        removed = std::holds_alternative<Status>(outcome) && std::get<Status>(outcome).ok();
      });
  world_.RunFor(Seconds(10));
  ASSERT_TRUE(removed);
  ASSERT_FALSE(store(other).GetLeaseState(RegionOf(0)).has_value());
  EXPECT_EQ(0u, Used(other));
  EXPECT_GT(Used(leader), 20'000u);
}

// The stores are killed with writes in every queue of the log path.
TEST_F(LogMemoryOfStores, NothingIsLeftAfterAStoreIsKilled) {
  Begin(2);
  const std::size_t leader = AwaitLeaderOf(0);
  processes_[leader].log->Pause();
  PutMany(leader, 0, 20, 1000);
  world_.RunFor(Milliseconds(100));
  processes_[leader].apply->Pause();
  PutMany(leader, 0, 20, 1000);
  world_.RunFor(Milliseconds(100));
  PutMany(leader, 0, 20, 1000);
  std::vector<std::shared_ptr<const MemoryQuota>> quotas;
  for (std::size_t i = 0; i < kStores; ++i) quotas.push_back(store(i).log_memory().quota());
  EXPECT_GT(quotas[leader]->used_bytes(), 60'000u);
  for (std::size_t i = 0; i < kStores; ++i) Kill(i);
  for (const auto& quota : quotas) EXPECT_EQ(0u, quota->used_bytes());
}

}  // namespace
}  // namespace rutile::store
