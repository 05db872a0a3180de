#include "server/drain.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdint>

#include "env/sim/sim_clock.h"
#include "env/sim/world.h"

namespace rutile::server {
namespace {

// Returns how long Drain() blocks for a node that has leaders for `leads_for` and receives requests
// for `called_for`.
Duration TimeToDrain(Duration leads_for, Duration called_for) {
  sim::World world(1);
  const sim::SimClock clock(world);
  const Instant begin = clock.Now();
  int transfers = 0;
  std::uint64_t requests = 0;
  Drain({.has_leaders = [&] { return clock.Now() < begin + leads_for; },
         .transfer_leaders = [&] { ++transfers; },
         .requests = [&] { return requests; }},
        clock, [&](Duration time) {
          world.RunFor(time);
          if (clock.Now() <= begin + called_for) ++requests;
        });
  EXPECT_EQ(transfers, 1);
  return clock.Now() - begin;
}

TEST(Drain, NodeWithoutLeadersDoesNotWaitForClients) {
  EXPECT_EQ(TimeToDrain(Seconds(0), Seconds(60)), Seconds(0));
}

TEST(Drain, IdleNodeStaysForASecondAfterItsLastLeaderHasMoved) {
  EXPECT_EQ(TimeToDrain(Seconds(2), Seconds(0)), Seconds(3));
}

TEST(Drain, NodeStaysForASecondAfterTheLastRequest) {
  EXPECT_EQ(TimeToDrain(Seconds(2), Seconds(4)), Seconds(5));
}

TEST(Drain, StuckTransfersAndBusyClientsDelayTheStopByFifteenSecondsAtMost) {
  EXPECT_EQ(TimeToDrain(Seconds(60), Seconds(60)), Seconds(15));
}

}  // namespace

}  // namespace rutile::server
