#include "admission/background_pacer.h"

#include <gtest/gtest.h>

#include <map>

#include "env/sim/sim_clock.h"
#include "env/sim/sim_executor.h"
#include "env/sim/world.h"

namespace rutile::admission {
namespace {

class BackgroundPacerTest : public ::testing::Test {  // NOLINT(*-virtual-class-destructor)
 protected:
  // Starts a thread that repeats steps of this length forever.
  void Repeat(Work work, Duration step) {
    executor_.PostAfter(step, [this, work, step, began = clock_.Now()] {
      busy_[work] += clock_.Now() - began;
      pacer_.Continue(work, began, executor_, [this, work, step] { Repeat(work, step); });
    });
  }
  // Returns how many threads the work keeps busy during the next seconds.
  double BusyThreads(Work work) {
    constexpr Duration kPeriod = Seconds(20);
    const Duration before = busy_[work];
    world_.RunFor(kPeriod);
    return ToSeconds(busy_[work] - before) / ToSeconds(kPeriod);
  }

  sim::World world_{1};
  sim::SimClock clock_{world_, {}};
  sim::SimExecutor executor_{world_, clock_, "background"};
  BackgroundPacer pacer_{clock_, /*cpus=*/4};
  std::map<Work, Duration> busy_;
};

TEST_F(BackgroundPacerTest, WorkGivesWayOnlyWhileThereAreClients) {
  for (int i = 0; i < 3; ++i) Repeat(Work::kImport, Milliseconds(20));
  EXPECT_NEAR(BusyThreads(Work::kImport), 3, 0.1);
  EXPECT_EQ(pacer_.TotalPause(Work::kImport), Duration::zero());
  pacer_.Update({.has_clients = true});
  EXPECT_NEAR(BusyThreads(Work::kImport), 0.5, 0.02);
  EXPECT_GT(pacer_.TotalPause(Work::kImport), Seconds(10));
  pacer_.Update({});
  EXPECT_NEAR(BusyThreads(Work::kImport), 3, 0.1);
}

TEST_F(BackgroundPacerTest, ManyImportsLeaveHalfOfTheShareToOneSnapshot) {
  pacer_.Update({.has_clients = true});
  for (int i = 0; i < 8; ++i) Repeat(Work::kImport, Milliseconds(40));
  Repeat(Work::kSnapshot, Milliseconds(5));
  EXPECT_NEAR(BusyThreads(Work::kSnapshot), 0.25, 0.02);
  EXPECT_NEAR(BusyThreads(Work::kImport), 0.25, 0.02);
}

TEST_F(BackgroundPacerTest, TheUtilizationLimitBoundsOnlyReadsAndAlsoWithoutClients) {
  pacer_.Update({.read_percent = 10});
  Repeat(Work::kLongRead, Milliseconds(20));
  Repeat(Work::kGc, Milliseconds(20));
  EXPECT_NEAR(BusyThreads(Work::kLongRead), 0.4, 0.02);
  EXPECT_NEAR(BusyThreads(Work::kGc), 1, 0.05);
}

TEST_F(BackgroundPacerTest, AStepThatHungCausesOnlyAShortPause) {
  pacer_.Update({.has_clients = true});
  const Instant began = clock_.Now();
  world_.RunFor(Seconds(3600));
  EXPECT_EQ(pacer_.Charge(Work::kGc, began), BackgroundPacer::kMaxPause);
  EXPECT_EQ(pacer_.RemainingPause(Work::kGc), BackgroundPacer::kMaxPause);
  EXPECT_EQ(pacer_.RemainingPause(Work::kSnapshot), Duration::zero());
}

}  // namespace
}  // namespace rutile::admission
