#include "store/apply/coarse_timer.h"

#include <gtest/gtest.h>

#include <set>
#include <vector>

#include "env/sim/sim_clock.h"
#include "env/sim/sim_executor.h"
#include "env/sim/world.h"

namespace rutile::store {
namespace {

TEST(CoarseTimer, TasksRunInOrderNearTheirTimeAndShareWakeUps) {
  sim::World world(1);
  sim::SimClock clock(world);
  sim::SimExecutor executor(world, clock, "apply");
  CoarseTimer timer(clock, executor, Milliseconds(40));
  std::vector<int> order;
  std::set<Instant> wake_ups;
  for (int i = 0; i < 100; ++i) {
    timer.Post([&, i, posted = clock.Now()] {
      EXPECT_GE(clock.Now() - posted, Milliseconds(30));
      EXPECT_LE(clock.Now() - posted, Milliseconds(41));
      EXPECT_EQ(static_cast<int>(order.size()), i);
      order.push_back(i);
      wake_ups.insert(clock.Now());
    });
    // The pause lets the timer run out of tasks once.
    world.RunFor(Milliseconds(i == 49 ? 100 : 1));
  }
  world.RunFor(Seconds(1));
  EXPECT_EQ(order.size(), 100u);
  EXPECT_LE(wake_ups.size(), 10u);
}

TEST(CoarseTimer, ALongDelayDoesNotMakeTheBurstsLonger) {
  sim::World world(1);
  sim::SimClock clock(world);
  sim::SimExecutor executor(world, clock, "apply");
  CoarseTimer timer(clock, executor, Milliseconds(200));
  int ran = 0;
  for (int i = 0; i < 100; ++i) {
    timer.Post([&, posted = clock.Now()] {
      EXPECT_GE(clock.Now() - posted, Milliseconds(188));
      ++ran;
    });
    world.RunFor(Milliseconds(1));
  }
  world.RunFor(Seconds(1));
  EXPECT_EQ(ran, 100);
}

}  // namespace
}  // namespace rutile::store
