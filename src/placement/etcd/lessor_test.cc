#include "placement/etcd/lessor.h"

#include <gmock/gmock.h>

#include "placement/testing/placement_fixture.h"

namespace rutile::placement {
namespace {

class LessorTest : public PlacementFixture {
 protected:
  static constexpr std::int64_t kId = 7;

  LessorTest() {
    group_.Apply(EtcdCommand(GrantLease{.id = kId, .ttl_seconds = 10}));
    lessor_.RevokeExpired();
  }
  void Serve(const LeaderRequest& request, LeaderRelay::Done done) override {
    lessor_.Serve(request, std::move(done));
  }
  std::int64_t Renew() {
    std::int64_t seconds = -1;
    lessor_.RenewLease(kId, [&](const Result<std::int64_t>& ttl) { seconds = ttl.value(); });
    return seconds;
  }
  std::int64_t SecondsLeft() {
    std::int64_t seconds = -1;
    lessor_.GetLeaseTime(kId, [&](const Result<std::int64_t>& left) { seconds = left.value(); });
    return seconds;
  }

  Lessor lessor_{group_, leadership_, relay_, clock_};
};

TEST_F(LessorTest, RenewalRestartsTheTtl) {
  machine_clock_.Advance(Milliseconds(6500));
  EXPECT_EQ(SecondsLeft(), 4);
  EXPECT_EQ(Renew(), 10);
  EXPECT_EQ(SecondsLeft(), 10);
}

TEST_F(LessorTest, ExpiredLeaseIsRevokedOnceAndCannotBeRenewed) {
  machine_clock_.Advance(Seconds(10));
  lessor_.RevokeExpired();
  lessor_.RevokeExpired();
  ASSERT_EQ(group_.proposals().size(), 1U);
  EXPECT_EQ(group_.proposals()[0].term, Term(1));
  EXPECT_EQ(Renew(), 0);
  group_.CommitAll();
  EXPECT_EQ(group_.View()->etcd.FindLease(kId), nullptr);
}

TEST_F(LessorTest, FailedRevocationAllowsRenewalAgain) {
  machine_clock_.Advance(Seconds(10));
  lessor_.RevokeExpired();
  group_.FailAll(store::ServerIsBusy{});
  EXPECT_EQ(Renew(), 10);
}

TEST_F(LessorTest, NewTermRestartsEveryTtl) {
  machine_clock_.Advance(Seconds(10));
  group_.Elect();
  lessor_.RevokeExpired();
  EXPECT_TRUE(group_.proposals().empty());
  EXPECT_EQ(SecondsLeft(), 10);
}

}  // namespace
}  // namespace rutile::placement
