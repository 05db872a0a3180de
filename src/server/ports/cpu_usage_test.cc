#include "server/ports/cpu_usage.h"

#include <gtest/gtest.h>

#include "env/sim/sim_clock.h"
#include "env/sim/sim_executor.h"
#include "env/sim/world.h"

namespace rutile::server {
namespace {

TEST(CpuUsage, CoversTheLastSecondAndMayExceedOneCpu) {
  sim::World world(1);
  sim::SimClock clock(world);
  sim::SimExecutor executor(world, clock, "control");
  Duration used = Seconds(7);
  double usage = 0;
  SampleCpuUsage(
      executor, clock, [&used] { return used; },
      [&usage](std::uint64_t percent) { usage = static_cast<double>(percent); });
  used += Milliseconds(2500);
  world.RunFor(Milliseconds(1500));
  EXPECT_NEAR(usage, 250, 5);
  world.RunFor(Seconds(1));
  EXPECT_EQ(usage, 0);
}

}  // namespace
}  // namespace rutile::server
