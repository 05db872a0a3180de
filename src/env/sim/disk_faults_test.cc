#include "env/sim/disk_faults.h"

#include <gtest/gtest.h>

namespace rutile::sim {
namespace {

TEST(DiskFaults, CountedFailuresHitOnlyTheirOperationAndDrawNoRandomNumber) {
  DiskFaults faults;
  SeededRandom random(1);
  faults.FailNext(DiskOperation::kWrite, 2);
  EXPECT_FALSE(faults.ShouldFail(DiskOperation::kSync, random));
  EXPECT_TRUE(faults.ShouldFail(DiskOperation::kWrite, random));
  EXPECT_TRUE(faults.ShouldFail(DiskOperation::kWrite, random));
  EXPECT_FALSE(faults.ShouldFail(DiskOperation::kWrite, random));
  EXPECT_EQ(random.Next(), SeededRandom(1).Next());
}

TEST(DiskFaults, ASlowdownOfReadsAlsoSlowsListingsUntilItEnds) {
  DiskFaults faults;
  faults.SlowUntil(DiskOperation::kRead, 10, Seconds(5));
  EXPECT_EQ(faults.LatencyFactor(DiskOperation::kRead, Seconds(4)), 10);
  EXPECT_EQ(faults.LatencyFactor(DiskOperation::kList, Seconds(4)), 10);
  EXPECT_EQ(faults.LatencyFactor(DiskOperation::kWrite, Seconds(4)), 1);
  EXPECT_EQ(faults.LatencyFactor(DiskOperation::kRead, Seconds(5)), 1);
}

TEST(DiskFaults, AShorterStallDoesNotEndALongerOne) {
  DiskFaults faults;
  faults.StallUntil(Seconds(5));
  faults.StallUntil(Seconds(2));
  EXPECT_EQ(faults.stalled_until(), Seconds(5));
}

TEST(DiskFaults, ADescriptorShortageIsRecordedOnlyWhenItFailsAnOperation) {
  DiskFaults faults;
  faults.ExhaustDescriptorsUntil(Seconds(5));
  EXPECT_FALSE(faults.has_lacked_descriptors());
  EXPECT_FALSE(faults.TryTakeDescriptor(Seconds(4)));
  EXPECT_TRUE(faults.TryTakeDescriptor(Seconds(5)));
  EXPECT_TRUE(faults.has_lacked_descriptors());
}

TEST(DiskFaults, OnlyTheFaultsOfTheDiskOutliveTheProcess) {
  DiskFaults faults;
  SeededRandom random(1);
  faults.FailNext(DiskOperation::kWrite, 1);
  faults.ExhaustDescriptorsUntil(Seconds(5));
  faults.SetFailureRate(DiskOperation::kRead, 1'000'000);
  faults.StallUntil(Seconds(5));
  faults.OnProcessKilled();
  EXPECT_FALSE(faults.ShouldFail(DiskOperation::kWrite, random));
  EXPECT_TRUE(faults.TryTakeDescriptor(Seconds(1)));
  EXPECT_TRUE(faults.ShouldFail(DiskOperation::kRead, random));
  EXPECT_EQ(faults.stalled_until(), Seconds(5));
}

}  // namespace
}  // namespace rutile::sim
