#include "placement/etcd/lease_clock.h"

#include <gtest/gtest.h>

#include "placement/testing/etcd_replica.h"

namespace rutile::placement {
namespace {

class LeaseClockTest : public ::testing::Test {
 protected:
  void SetUp() override {
    clock_.BeginTerm(Term(1));
    lease_ = replica_.Apply(GrantLease{.id = 9, .ttl_seconds = 10}).lease;
  }
  std::size_t CountExpiredAt(std::int64_t seconds) {
    return clock_.TakeExpired(replica_.etcd(), At(seconds), 100).size();
  }
  static Instant At(std::int64_t seconds) { return Instant() + Seconds(seconds); }

  EtcdReplica replica_;
  LeaseClock clock_;
  Lease lease_;
};

TEST_F(LeaseClockTest, TtlStartsWhenTheLeaseIsFirstSeen) {
  EXPECT_EQ(CountExpiredAt(5), 0u);
  EXPECT_EQ(clock_.Remaining(lease_, At(6)), Seconds(9));
  EXPECT_EQ(CountExpiredAt(14), 0u);
  EXPECT_EQ(CountExpiredAt(15), 1u);
}

TEST_F(LeaseClockTest, LeaseCanBeRenewedUntilItIsBeingRevoked) {
  EXPECT_EQ(CountExpiredAt(0), 0u);
  EXPECT_TRUE(clock_.Renew(lease_, At(11)));  // It is late, but the expiry was not detected yet.
  EXPECT_EQ(CountExpiredAt(20), 0u);
  EXPECT_EQ(CountExpiredAt(21), 1u);
  EXPECT_FALSE(clock_.Renew(lease_, At(21)));
  EXPECT_EQ(clock_.Remaining(lease_, At(21)), Duration());
  // The revocation was not applied.
  clock_.OnRevokeFailed();
  EXPECT_TRUE(clock_.Renew(lease_, At(22)));
  EXPECT_EQ(CountExpiredAt(31), 0u);
}

TEST_F(LeaseClockTest, NewLeaderRestartsEveryTtl) {
  EXPECT_EQ(CountExpiredAt(0), 0u);
  EXPECT_TRUE(clock_.BeginTerm(Term(2)));
  EXPECT_EQ(CountExpiredAt(9), 0u);
  EXPECT_EQ(CountExpiredAt(18), 0u);
  EXPECT_FALSE(clock_.BeginTerm(Term(1)));
  EXPECT_EQ(CountExpiredAt(19), 1u);
}

TEST_F(LeaseClockTest, ReusedIdGetsItsOwnDeadline) {
  EXPECT_EQ(CountExpiredAt(0), 0u);
  replica_.Apply(RevokeLeases{.leases = {{.id = 9}}});
  replica_.Apply(GrantLease{.id = 9, .ttl_seconds = 10});
  EXPECT_EQ(CountExpiredAt(10), 0u);
  EXPECT_EQ(CountExpiredAt(20), 1u);
}

TEST_F(LeaseClockTest, ExpiredLeasesAreTakenUpToTheLimit) {
  for (int id = 10; id < 15; ++id) replica_.Apply(GrantLease{.id = id, .ttl_seconds = 10});
  EXPECT_EQ(CountExpiredAt(0), 0u);
  EXPECT_EQ(clock_.TakeExpired(replica_.etcd(), At(10), 4).size(), 4u);
}

}  // namespace
}  // namespace rutile::placement
