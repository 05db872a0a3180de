#include "store/log/log_eviction.h"

#include <gtest/gtest.h>

#include <limits>

#include "env/sim/sim_clock.h"
#include "env/sim/sim_executor.h"
#include "env/sim/world.h"

namespace rutile::store {
namespace {

TEST(LogEvictionTest, EvictionEscalatesAndStopsWhenMemoryIsFree) {
  sim::World world(1);
  sim::SimClock clock(world);
  sim::SimExecutor first(world, clock, "first");
  sim::SimExecutor second(world, clock, "second");
  LogMemory memory(1000);
  std::vector<std::pair<bool, bool>> steps;  // (all ages, for followers) of each step.
  EvictLogsUnderPressure(memory, {&first, &second}, [&](std::uint64_t age, bool for_followers) {
    steps.emplace_back(age == std::numeric_limits<std::uint64_t>::max(), for_followers);
  });

  Bytes cached = memory.Copy(std::string(900, 'x'), 1);
  world.RunFor(Milliseconds(10));
  EXPECT_EQ(steps, (decltype(steps){{false, false}, {true, false}, {false, true}, {true, true}}));
  world.RunFor(Milliseconds(50));
  EXPECT_EQ(steps.size(), 8U);

  cached = Bytes();
  world.RunFor(Seconds(1));
  EXPECT_EQ(steps.size(), 8U);
  EXPECT_FALSE(memory.scarce());
}

}  // namespace
}  // namespace rutile::store
