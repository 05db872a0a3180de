#include "server/gc_runner.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "env/sim/sim_clock.h"
#include "env/sim/sim_executor.h"
#include "env/sim/world.h"

namespace rutile::server {
namespace {

// The node is never the coordinator, so each attempted round only checks whether it is.
class GcRunnerTest : public ::testing::Test {
 protected:
  bool CountAttempt() {
    ++attempts_;
    return false;
  }

  sim::World world_{1};
  sim::SimClock clock_{world_};
  sim::SimExecutor executor_{world_, clock_, "background"};
  int attempts_ = 0;
  GcRunner runner_{{.interval = Seconds(10), .life_time = Seconds(100)},
                   /*seed=*/1,
                   {.api = codec::ApiVersion::kV1,
                    .endpoints = [] { return std::vector<std::string>{"n1:1"}; },
                    .node = {.is_coordinator = [this] { return CountAttempt(); }},
                    .connect = nullptr,
                    .clock = clock_,
                    .executor = executor_}};
};

TEST_F(GcRunnerTest, RunsOnlyBetweenStartAndStop) {
  world_.RunFor(Seconds(25));
  EXPECT_EQ(attempts_, 0);
  runner_.Start();
  world_.RunFor(Seconds(25));
  EXPECT_EQ(attempts_, 2);
  runner_.Stop();
  world_.RunFor(Seconds(25));
  EXPECT_EQ(attempts_, 2);
}

TEST_F(GcRunnerTest, UnchangedScheduleDoesNotDelayTheNextRound) {
  runner_.Start();
  world_.RunFor(Seconds(9));
  runner_.Reschedule({.interval = Seconds(10), .life_time = Seconds(100)});
  world_.RunFor(Seconds(2));
  EXPECT_EQ(attempts_, 1);
}

TEST_F(GcRunnerTest, NewLifeTimeRestartsTheInterval) {
  runner_.Start();
  world_.RunFor(Seconds(9));
  runner_.Reschedule({.interval = Seconds(10), .life_time = Seconds(200)});
  world_.RunFor(Seconds(9));
  EXPECT_EQ(attempts_, 0);
  world_.RunFor(Seconds(2));
  EXPECT_EQ(attempts_, 1);
}

TEST_F(GcRunnerTest, ZeroIntervalTurnsGcOffUntilTheNextChange) {
  runner_.Start();
  runner_.Reschedule({.interval = Seconds(0), .life_time = Seconds(100)});
  world_.RunFor(Seconds(25));
  EXPECT_EQ(attempts_, 0);
  runner_.Reschedule({.interval = Seconds(2), .life_time = Seconds(100)});
  world_.RunFor(Seconds(7));
  EXPECT_EQ(attempts_, 3);
}

}  // namespace

}  // namespace rutile::server
