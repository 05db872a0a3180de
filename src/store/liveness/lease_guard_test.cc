// Tests leases on three simulated stores with different election timeouts.

#include "store/liveness/lease_guard.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <array>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "store/testing/simulated_stores.h"

namespace rutile::store {
namespace {

class MixedElectionTimeouts : public testing::SimulatedStores {
 public:
  ~MixedElectionTimeouts() override {
    for (std::size_t i = 0; i < kStores; ++i) Kill(i);
  }

 protected:
  // Announces the sender's timeout before each message, as rpc::PeerTransport does.
  class AnnouncingTransport final : public Transport {
   public:
    AnnouncingTransport(MixedElectionTimeouts& test, std::size_t index)
        : test_(test), index_(index) {}

    void Start(Receiver receiver) override {
      network().Start(
          [this, receiver = std::move(receiver)](StoreId from, std::string_view bytes) mutable {
            if (test_.announces_) {
              test_.guards_[index_]->ObservePeer(from, test_.timeouts_[from.value() - 1]);
            }
            receiver(from, bytes);
          });
    }
    void Send(StoreId to, std::string message) override {
      if (test_.isolated_ == index_ || test_.isolated_ == to.value() - 1) return;
      network().Send(to, std::move(message));
    }

   private:
    Transport& network() { return test_.processes_[index_].machine->transport(); }

    MixedElectionTimeouts& test_;
    const std::size_t index_;
  };

  Transport& TransportOf(std::size_t i) override {
    transports_[i] = std::make_unique<AnnouncingTransport>(*this, i);
    guards_[i] = std::make_unique<LeaseGuard>(*transports_[i], timeouts_[i],
                                              processes_[i].machine->clock(), logger_);
    return *guards_[i];
  }

  // Restarts the two stores other than `leader` one after the other, as in a rolling change.
  void RollFollowers(std::size_t leader, Duration timeout) {
    options_.tick = timeout / options_.election_ticks;
    options_.vote_refusal = timeout * 9 / 10;
    options_.lease = timeout * 8 / 10;
    for (std::size_t i = 0; i < kStores; ++i) {
      if (i == leader) continue;
      Kill(i);
      timeouts_[i] = timeout;
      Start(i);
      world_.RunFor(Seconds(3));
    }
    ASSERT_EQ(LeaderOf(0), leader);
  }

  bool HoldsLease(std::size_t i) {
    return store(i).GetLeaseState(RegionOf(0))->lease_until > processes_[i].machine->clock().Now();
  }
  bool ServesRead(std::size_t i) {
    const auto served = std::make_shared<bool>(false);
    store(i).Read({.region = RegionOf(0)}, [served](const ReadView* view, const RegionError*) {
      *served = view != nullptr;
    });
    world_.RunUntil([&] { return *served; }, Seconds(1));
    return *served;
  }
  // Isolates `leader`, and returns whether it still has a lease when another store is elected.
  bool LeaseOutlivesLeadership(std::size_t leader) {
    EXPECT_TRUE(ServesRead(leader));
    isolated_ = leader;
    EXPECT_TRUE(
        world_.RunUntil([&] { return LeaderOf(0).value_or(leader) != leader; }, Seconds(20)));
    return HoldsLease(leader);
  }

  std::array<Duration, kStores> timeouts_ = {Seconds(1), Seconds(1), Seconds(1)};
  std::array<std::unique_ptr<AnnouncingTransport>, kStores> transports_;
  std::array<std::unique_ptr<LeaseGuard>, kStores> guards_;
  std::optional<std::size_t> isolated_;
  bool announces_ = true;
};

// This shows that the next test could fail.
TEST_F(MixedElectionTimeouts, WithoutTheGuardALeaseOutlivesItsLeader) {
  announces_ = false;
  Begin(1);
  const std::size_t leader = AwaitLeaderOf(0);
  RollFollowers(leader, Milliseconds(300));
  EXPECT_TRUE(LeaseOutlivesLeadership(leader));
}

TEST_F(MixedElectionTimeouts, FollowersWithAShorterTimeoutGiveNoLeaseButConfirmReads) {
  Begin(1);
  const std::size_t leader = AwaitLeaderOf(0);
  RollFollowers(leader, Milliseconds(300));
  EXPECT_THAT(guards_[leader]->Warnings(),
              ::testing::AllOf(::testing::SizeIs(2),
                               ::testing::Each(::testing::HasSubstr("election-timeout-ms 300"))));
  EXPECT_FALSE(LeaseOutlivesLeadership(leader));
}

TEST_F(MixedElectionTimeouts, LeasesReturnOnceNoPeerHasAShorterTimeout) {
  Begin(1);
  const std::size_t leader = AwaitLeaderOf(0);
  RollFollowers(leader, Milliseconds(300));
  EXPECT_TRUE(ServesRead(leader));
  EXPECT_FALSE(HoldsLease(leader));
  RollFollowers(leader, Seconds(2));
  world_.RunFor(Seconds(5));
  EXPECT_TRUE(ServesRead(leader));
  EXPECT_TRUE(HoldsLease(leader));
  EXPECT_THAT(guards_[leader]->Warnings(), ::testing::IsEmpty());
}

}  // namespace
}  // namespace rutile::store
