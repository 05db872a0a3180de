// Tests how store heartbeats determine store liveness and support.

#include "store/liveness/store_heartbeat.h"

#include <gtest/gtest.h>

#include <cstddef>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "env/sim/sim_clock.h"
#include "env/sim/sim_executor.h"
#include "env/sim/world.h"
#include "store/liveness/lease_promise.h"

namespace rutile::store {
namespace {

// Runs one store in a simulated world, and records its heartbeats and the liveness changes that it
// reports.
class StoreLivenessTest : public ::testing::Test {
 protected:
  StoreLivenessTest() {
    liveness_ = std::make_unique<StoreLiveness>(
        StoreLiveness::Options{.interval = Milliseconds(100), .timeout = Milliseconds(900)},
        StoreLiveness::Deps{
            .clock = clock_,
            .executors = {&first_, &second_},
            .send = [this](StoreId to,
                           const StoreHeartbeat& heartbeat) { sent_.emplace_back(to, heartbeat); },
            .on_change =
                [this](StoreId store, bool live) {
                  changes_ += ToString(store) + (live ? " lives, " : " is dead, ");
                }},
        7);
  }

  void Run(Duration duration) { world_.RunFor(duration); }
  // Delivers a heartbeat from `store` every 100 ms for `duration`.
  void ReceiveFrom(StoreId store, StoreHeartbeat heartbeat, Duration duration) {
    for (Duration at{}; at < duration; at += Milliseconds(100)) {
      heartbeat.number = ++number_;
      liveness_->OnHeartbeat(store, heartbeat);
      Run(Milliseconds(100));
    }
  }
  std::string TakeChanges() { return std::exchange(changes_, {}); }

  sim::World world_{1};
  sim::SimClock clock_{world_};
  sim::SimExecutor first_{world_, clock_, "region-1"};
  sim::SimExecutor second_{world_, clock_, "region-2"};
  std::unique_ptr<StoreLiveness> liveness_;
  std::vector<std::pair<StoreId, StoreHeartbeat>> sent_;
  std::string changes_;
  std::uint64_t number_ = 0;
};

TEST_F(StoreLivenessTest, SendsOneHeartbeatPerIntervalToEachAddedStore) {
  liveness_->AddStore(StoreId(2));
  liveness_->AddStore(StoreId(3));
  liveness_->AddStore(StoreId(2));
  liveness_->Start();
  Run(Seconds(1));
  EXPECT_GE(sent_.size(), 18u);
  EXPECT_LE(sent_.size(), 22u);
  EXPECT_EQ(7u, sent_.front().second.incarnation);
  EXPECT_LT(sent_.front().second.number, sent_.back().second.number);
  liveness_->RecordReplicaFailure();
  Run(Milliseconds(200));
  EXPECT_EQ(1u, sent_.back().second.replica_failures);
  liveness_->Stop();
  sent_.clear();
  Run(Seconds(1));
  EXPECT_TRUE(sent_.empty());
}

TEST_F(StoreLivenessTest, AStoreIsDownAfterATimeoutAndUpAfterAHeartbeat) {
  liveness_->Start();
  EXPECT_FALSE(liveness_->IsLive(StoreId(2)));
  ReceiveFrom(StoreId(2), {.incarnation = 1}, Seconds(3));
  EXPECT_EQ("2 lives, ", TakeChanges());
  EXPECT_TRUE(liveness_->IsLive(StoreId(2)));
  Run(Milliseconds(700));
  EXPECT_EQ("", TakeChanges());
  Run(Milliseconds(500));
  EXPECT_EQ("2 is dead, ", TakeChanges());
  EXPECT_FALSE(liveness_->IsLive(StoreId(2)));
  ReceiveFrom(StoreId(2), {.incarnation = 1}, Milliseconds(300));
  EXPECT_EQ("2 lives, ", TakeChanges());
}

TEST_F(StoreLivenessTest, AStoreThatSendsHeartbeatsAlsoReceivesThem) {
  liveness_->Start();
  Run(Seconds(1));
  EXPECT_TRUE(sent_.empty());
  ReceiveFrom(StoreId(2), {.incarnation = 1}, Seconds(1));
  ASSERT_GE(sent_.size(), 8u);
  EXPECT_EQ(StoreId(2), sent_.back().first);
}

TEST_F(StoreLivenessTest, ARestartOrAReplicaFailureIsReportedAsDownThenUp) {
  liveness_->Start();
  ReceiveFrom(StoreId(2), {.incarnation = 1}, Milliseconds(300));
  EXPECT_EQ("2 lives, ", TakeChanges());
  ReceiveFrom(StoreId(2), {.incarnation = 2}, Milliseconds(300));
  EXPECT_EQ("2 is dead, 2 lives, ", TakeChanges());
  ReceiveFrom(StoreId(2), {.incarnation = 2, .replica_failures = 1}, Milliseconds(300));
  EXPECT_EQ("2 is dead, 2 lives, ", TakeChanges());
  EXPECT_TRUE(liveness_->IsLive(StoreId(2)));
}

TEST_F(StoreLivenessTest, StaleAndDuplicateHeartbeatsAreIgnored) {
  liveness_->Start();
  ReceiveFrom(StoreId(2), {.incarnation = 1}, Milliseconds(300));
  ReceiveFrom(StoreId(2), {.incarnation = 2}, Milliseconds(300));
  TakeChanges();
  for (int i = 0; i < 20; ++i) {
    // These are a duplicate, a heartbeat of a killed process, and one with an invalid number.
    liveness_->OnHeartbeat(StoreId(2), {.incarnation = 2, .number = number_});
    liveness_->OnHeartbeat(StoreId(2), {.incarnation = 1, .number = 1000});
    liveness_->OnHeartbeat(StoreId(2), {.incarnation = 9, .number = 0});
    Run(Milliseconds(100));
  }
  EXPECT_EQ("2 is dead, ", TakeChanges());
}

// A process ran only during a partition and was never heard from. One of its heartbeats arrives
// after those of its successor.
TEST_F(StoreLivenessTest, TheRunningIncarnationBecomesCurrentAgain) {
  liveness_->Start();
  ReceiveFrom(StoreId(2), {.incarnation = 2}, Milliseconds(300));
  TakeChanges();
  liveness_->OnHeartbeat(StoreId(2), {.incarnation = 1, .number = 70});
  ReceiveFrom(StoreId(2), {.incarnation = 2}, Seconds(3));
  EXPECT_EQ("2 is dead, 2 lives, 2 is dead, 2 lives, ", TakeChanges());
  EXPECT_TRUE(liveness_->IsLive(StoreId(2)));
  // Heartbeats of the other incarnation are now ignored.
  liveness_->OnHeartbeat(StoreId(2), {.incarnation = 1, .number = 71});
  ReceiveFrom(StoreId(2), {.incarnation = 2}, Seconds(2));
  EXPECT_EQ("", TakeChanges());
}

// A store that was paused could not receive heartbeats, so it must not consider others down.
TEST_F(StoreLivenessTest, ALocalPauseMarksNoStoreAsDown) {
  liveness_->Start();
  ReceiveFrom(StoreId(2), {.incarnation = 1}, Milliseconds(500));
  TakeChanges();
  first_.Pause();
  second_.Pause();
  Run(Seconds(5));
  first_.Resume();
  second_.Resume();
  Run(Milliseconds(500));
  EXPECT_EQ("", TakeChanges());
  Run(Seconds(1));
  EXPECT_EQ("2 is dead, ", TakeChanges());
}

// A store with a stuck executor cannot lead the regions of that executor.
TEST_F(StoreLivenessTest, AStuckExecutorSilencesTheStore) {
  liveness_->AddStore(StoreId(2));
  liveness_->Start();
  Run(Seconds(1));
  second_.Pause();
  Run(Milliseconds(200));
  sent_.clear();
  Run(Seconds(2));
  EXPECT_TRUE(sent_.empty());
  second_.Resume();
  Run(Seconds(1));
  EXPECT_FALSE(sent_.empty());
}

TEST_F(StoreLivenessTest, SupportCountsFromWhenTheEchoedHeartbeatWasSent) {
  const Instant first_sent = clock_.Now();
  liveness_->Start();
  Run(Milliseconds(350));
  const LeasePromise promise{.link = &liveness_->LinkTo(StoreId(2)), .epoch = 5};
  const auto receive = [this](Support support) {
    liveness_->OnHeartbeat(StoreId(2), {.incarnation = 1, .number = ++number_, .support = support});
  };
  receive({.incarnation = 8, .number = 1, .epoch = 5});
  EXPECT_EQ(promise.ConfirmedAt(), Instant::min()) << "it was meant for another process";
  receive({.incarnation = 7, .number = 1, .epoch = 5});
  EXPECT_GE(promise.ConfirmedAt(), first_sent);
  EXPECT_LT(promise.ConfirmedAt(), first_sent + Milliseconds(100));
  receive({.incarnation = 7, .number = 3, .epoch = 6});
  EXPECT_EQ(promise.ConfirmedAt(), Instant::min()) << "the follower was free in between";
}

TEST_F(StoreLivenessTest, AnEpochThatEndsBindsForATimeoutAndNeverReturns) {
  liveness_->Start();
  const StoreHeartbeat echoing{.incarnation = 1, .support = Support{.incarnation = 7, .number = 1}};
  ReceiveFrom(StoreId(2), echoing, Milliseconds(300));
  const StoreLink& link = liveness_->LinkTo(StoreId(2));
  const LeasePromise promise{.link = &link, .epoch = link.Get().given_epoch};
  ASSERT_NE(promise.epoch, 0u);
  // The remote store no longer echoes this store's heartbeats.
  ReceiveFrom(StoreId(2), {.incarnation = 1, .support = Support()}, Milliseconds(700));
  EXPECT_EQ(sent_.back().second.support->epoch, 0u);
  EXPECT_TRUE(promise.IsBinding(clock_.Now()));
  ReceiveFrom(StoreId(2), echoing, Milliseconds(200));
  EXPECT_NE(sent_.back().second.support->epoch, 0u);
  EXPECT_FALSE(promise.IsBinding(clock_.Now()));
}

}  // namespace
}  // namespace rutile::store
