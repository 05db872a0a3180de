// Tests leadership when the disk of one store, or of all stores, is slow.

#include <gtest/gtest.h>

#include <cstdint>
#include <map>
#include <optional>
#include <variant>

#include "store/testing/simulated_stores.h"

namespace rutile::store {
namespace {

constexpr std::uint64_t kRegions = 6;

class SlowLog : public testing::SimulatedStores {
 protected:
  // Starts the stores, and clients that write continuously to the leaders of all regions.
  void BeginWithWriters() {
    Begin(kRegions);
    world_.RunFor(Seconds(3));
    ASSERT_EQ(kRegions, CountLeaders());
    writing_ = true;
    WriteToAll();
    world_.RunFor(Seconds(1));
  }
  void WriteToAll() {
    if (!writing_) return;
    for (std::uint64_t i = 0; i < kRegions; ++i) {
      const std::optional<std::size_t> leader = LeaderOf(i);
      if (!leader) continue;
      Put(*leader, i, "", "v", [this](const WriteOutcome& outcome) {
        if (std::holds_alternative<CommandResult>(outcome)) ++written_;
      });
    }
    world_.After(Milliseconds(10), [this] { WriteToAll(); });
  }
  std::size_t Led(std::size_t store) { return Leaders()[store]; }
  // Returns the priority of `peer` as the leader of region 0 knows it.
  std::int32_t PriorityOf(PeerId peer) {
    for (const ReplicaStatus& replica : Replicas(LeaderOf(0).value())) {
      for (const raft::PeerStatus& status : replica.peers) {
        if (status.id == peer) return status.priority;
      }
    }
    ADD_FAILURE() << "the leader does not know the peer";
    return 0;
  }
  // Returns a store that leads at least one region.
  std::size_t SomeLeader() { return LeaderOf(0).value(); }
  void Stall(std::size_t store, Duration span) { processes_[store].machine->disk().StallFor(span); }

  bool writing_ = false;
  std::uint64_t written_ = 0;
};

TEST_F(SlowLog, AStoreWithAStalledDiskLeadsNothingWithinTwoSeconds) {
  BeginWithWriters();
  const std::size_t slow = SomeLeader();
  Stall(slow, Seconds(30));
  world_.RunFor(Seconds(2));
  EXPECT_EQ(0u, Led(slow));
  EXPECT_EQ(kRegions, CountLeaders());
  const std::uint64_t before = written_;
  world_.RunFor(Seconds(1));
  EXPECT_GT(written_, before + 50 * kRegions) << "the other stores keep serving";
  world_.RunFor(Seconds(20));
  EXPECT_EQ(0u, Led(slow)) << "leadership returned before the disk recovered";
}

// The delay keeps a disk that is intermittently slow from moving leaders back and forth.
TEST_F(SlowLog, PriorityIsRestoredAfterTheDiskHasBeenFastForAWhile) {
  BeginWithWriters();
  const std::size_t slow = SomeLeader();
  const PeerId peer = regions_[0].peers[slow].id;
  Stall(slow, Seconds(3));
  world_.RunFor(Seconds(5));
  EXPECT_LT(PriorityOf(peer), 0);
  world_.RunFor(Seconds(12));
  EXPECT_EQ(0, PriorityOf(peer));
  EXPECT_EQ(0u, Led(slow)) << "an equal priority does not move leadership";
}

TEST_F(SlowLog, NoLeaderMovesIfAllDisksAreSlow) {
  BeginWithWriters();
  const std::map<std::size_t, std::size_t> before = Leaders();
  for (std::size_t i = 0; i < kStores; ++i) {
    processes_[i].machine->disk().SetLatency(sim::SimFileSystem::Operation::kSync,
                                             {Milliseconds(700), Milliseconds(800)});
  }
  world_.RunFor(Seconds(20));
  EXPECT_EQ(before, Leaders());
  EXPECT_GT(written_, 0u);
}

TEST_F(SlowLog, WithTheCheckDisabledALeaderServesDespiteAStalledDisk) {
  options_.slow_log_threshold = Duration(0);
  BeginWithWriters();
  const std::size_t slow = SomeLeader();
  const std::size_t led = Led(slow);
  Stall(slow, Seconds(20));
  const std::uint64_t before = written_;
  for (int second = 0; second < 15; ++second) {
    world_.RunFor(Seconds(1));
    EXPECT_EQ(led, Led(slow)) << "its heartbeats do not wait for its disk";
    int served = 0;
    processes_[slow].store->Read(
        {.region = RegionOf(0)},
        [&](const ReadView* view, const RegionError*) { served += view != nullptr ? 1 : 0; });
    world_.RunFor(Milliseconds(1));
    EXPECT_EQ(1, served) << "a read under the lease needs no disk";
  }
  EXPECT_GT(written_, before + 1000 * kRegions) << "it commits through its followers' disks";
}

}  // namespace
}  // namespace rutile::store
