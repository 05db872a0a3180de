// Tests how the Raft log and the snapshot files are handled during a slow snapshot transfer.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdint>
#include <string>
#include <variant>
#include <vector>

#include "codec/keys.h"
#include "store/apply/applied_position.h"
#include "store/snapshot/snapshot_file.h"
#include "store/testing/simulated_stores.h"

namespace rutile::store {
namespace {

using ::testing::IsEmpty;

constexpr std::uint64_t kReserveOfLeader = 1 << 20;

class SlowSnapshotTest : public testing::SimulatedStores {
 protected:
  SlowSnapshotTest() {
    options_.kept_log_entries = 5;
    options_.log_compaction_interval = Milliseconds(100);
    options_.snapshot_chunk_bytes = 200;
    options_.snapshot_window = 1;
    options_.disk_reserve_bytes = kReserveOfLeader;
  }

  void PutAndFlush(int count) {
    int served = 0;
    for (int i = 0; i < count; ++i) {
      const std::string suffix = std::to_string(next_key_++);
      Put(leader_, 0, suffix, std::string(500, 'v'), [&served](const WriteOutcome& outcome) {
        served += std::holds_alternative<RegionError>(outcome) ? 0 : 1;
      });
    }
    world_.RunFor(Seconds(1));
    EXPECT_EQ(count, served);
    for (std::size_t i = 0; i < kStores; ++i) {
      if (i == behind_) continue;
      EXPECT_TRUE(processes_[i].engine->Flush().ok());
    }
    world_.RunFor(Milliseconds(500));
  }
  // Stops one store until it lags by more entries than the others keep, and then restarts it.
  void BeginSnapshot() {
    Begin(1);
    leader_ = AwaitLeaderOf(0);
    behind_ = (leader_ + 1) % kStores;
    Kill(behind_);
    PutAndFlush(40);
    Start(behind_);
  }
  ReplicaStatus At(std::size_t i) { return Replicas(i).at(0); }
  std::string StateOfBehind() {
    for (const raft::PeerStatus& peer : At(leader_).peers) {
      if (peer.id == PeerOf(0, behind_)) return peer.state;
    }
    return "not led";
  }
  // Returns whether the snapshot's first chunk has arrived.
  bool HasBegun() { return !FilesOfBehind().empty(); }
  bool HasCaughtUp() { return At(behind_).applied == At(leader_).applied; }
  std::vector<std::string> FilesOfBehind() {
    return processes_[behind_].machine->disk().List(SnapshotFile::Directory()).value();
  }

  std::size_t leader_ = 0;
  std::size_t behind_ = kStores;
  int next_key_ = 0;
};

TEST_F(SlowSnapshotTest, IsAbortedWhenTheLeaderHasNoSpaceToKeepTheLog) {
  BeginSnapshot();
  network_.SetAllLinks({.min_delay = Milliseconds(100), .max_delay = Milliseconds(100)});
  EXPECT_TRUE(world_.RunUntil([this] { return HasBegun(); }, Seconds(20)));
  ASSERT_EQ("snapshot", StateOfBehind());
  const Index position = At(leader_).last;
  PutAndFlush(20);
  PutAndFlush(20);
  ASSERT_EQ("snapshot", StateOfBehind());
  EXPECT_LE(At(leader_).base, position) << "the entries after the snapshot are kept";

  // The third store gets even less space, because the leader would otherwise transfer leadership to
  // it.
  sim::SimFileSystem& third = processes_[(behind_ + 1) % kStores].machine->disk();
  third.SetCapacity(third.used_bytes() + kReserveOfLeader / 4);
  world_.RunFor(Seconds(2));
  sim::SimFileSystem& disk = processes_[leader_].machine->disk();
  disk.SetCapacity(disk.used_bytes() + kReserveOfLeader / 2);
  world_.RunFor(Seconds(2));
  EXPECT_GT(At(leader_).base, position);
  disk.SetCapacity(std::uint64_t{1} << 40);
  network_.SetAllLinks({});
  world_.RunFor(Seconds(10));
  EXPECT_TRUE(HasCaughtUp());
  EXPECT_THAT(FilesOfBehind(), IsEmpty());
}

// Stale reads and change feeds use the engine without asking the replica's executor.
TEST_F(SlowSnapshotTest, TheDataIsNotPublishedAsConsistentUntilTheEngineHasTheSnapshot) {
  BeginSnapshot();
  const Index target = At(leader_).applied;
  ASSERT_TRUE(world_.RunUntil(
      [&] {
        const auto state = store(behind_).GetLeaseState(RegionOf(0));
        return state && state->has_consistent_data && state->applied >= target;
      },
      Seconds(20)));
  const auto stored =
      processes_[behind_].engine->Get(engine::ColumnFamily::kMeta, codec::AppliedKey(RegionOf(0)));
  ASSERT_TRUE(stored.value());
  EXPECT_GE(DecodeApplied(*stored.value()).value().index, target);
}

// A crash may come after the engine was flushed and before the file was removed.
TEST_F(SlowSnapshotTest, ARestartRemovesTheFileWhenTheEngineHasTheData) {
  BeginSnapshot();
  world_.RunFor(Seconds(10));
  ASSERT_TRUE(HasCaughtUp());
  ASSERT_THAT(FilesOfBehind(), IsEmpty());
  const LogId base{At(behind_).term, At(behind_).base};
  ASSERT_GT(base.index, Index(40)) << "its log begins with the snapshot";
  auto again = SnapshotFileWriter::Create(processes_[behind_].machine->disk(),
                                          *processes_[behind_].engine, RegionOf(0), base);
  ASSERT_TRUE(again.value()->Finish().ok());
  Kill(behind_);
  ASSERT_FALSE(FilesOfBehind().empty());
  Start(behind_);
  EXPECT_THAT(FilesOfBehind(), IsEmpty());
}

}  // namespace
}  // namespace rutile::store
