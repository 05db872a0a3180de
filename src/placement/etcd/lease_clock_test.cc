#include "placement/etcd/lease_clock.h"

#include <gtest/gtest.h>

#include "placement/testing/etcd_replica.h"

namespace rutile::placement {
namespace {

class LeaseClockTest : public ::testing::Test {
 protected:
  void SetUp() override {
    clock_.Begin(Term(1));
    lease_ = replica_.Do(GrantLease{.id = 9, .ttl_seconds = 10}).lease;
  }
  std::size_t EndedAt(std::int64_t seconds) {
    return clock_.TakeEnded(replica_.values(), At(seconds), 100).size();
  }
  static Instant At(std::int64_t seconds) { return Instant() + Seconds(seconds); }

  ValueReplica replica_;
  LeaseClock clock_;
  Lease lease_;
};

TEST_F(LeaseClockTest, ALeaseHasItsTimeFromWhenItIsSeen) {
  EXPECT_EQ(EndedAt(5), 0u);
  EXPECT_EQ(clock_.Left(lease_, At(6)), Seconds(9));
  EXPECT_EQ(EndedAt(14), 0u);
  EXPECT_EQ(EndedAt(15), 1u);
}

TEST_F(LeaseClockTest, ItIsRenewedUntilItsEndIsOnItsWay) {
  EXPECT_EQ(EndedAt(0), 0u);
  EXPECT_TRUE(clock_.Renew(lease_, At(11)));  // Late, but nobody had looked.
  EXPECT_EQ(EndedAt(20), 0u);
  EXPECT_EQ(EndedAt(21), 1u);
  EXPECT_FALSE(clock_.Renew(lease_, At(21)));
  EXPECT_EQ(clock_.Left(lease_, At(21)), Duration());
  // The command was not carried out.
  clock_.EndFailed();
  EXPECT_TRUE(clock_.Renew(lease_, At(22)));
  EXPECT_EQ(EndedAt(31), 0u);
}

TEST_F(LeaseClockTest, ANewLeaderGivesEveryLeaseItsWholeTime) {
  EXPECT_EQ(EndedAt(0), 0u);
  EXPECT_TRUE(clock_.Begin(Term(2)));
  EXPECT_EQ(EndedAt(9), 0u);
  EXPECT_EQ(EndedAt(18), 0u);
  EXPECT_FALSE(clock_.Begin(Term(1)));
  EXPECT_EQ(EndedAt(19), 1u);
}

TEST_F(LeaseClockTest, AnotherLeaseOfTheSameNumberHasATimeOfItsOwn) {
  EXPECT_EQ(EndedAt(0), 0u);
  replica_.Do(EndLeases{.leases = {{.id = 9}}});
  replica_.Do(GrantLease{.id = 9, .ttl_seconds = 10});
  EXPECT_EQ(EndedAt(10), 0u);
  EXPECT_EQ(EndedAt(20), 1u);
}

TEST_F(LeaseClockTest, SoManyEndAtOnce) {
  for (int id = 10; id < 15; ++id) replica_.Do(GrantLease{.id = id, .ttl_seconds = 10});
  EXPECT_EQ(EndedAt(0), 0u);
  EXPECT_EQ(clock_.TakeEnded(replica_.values(), At(10), 4).size(), 4u);
}

}  // namespace
}  // namespace rutile::placement
