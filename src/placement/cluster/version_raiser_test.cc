#include "placement/cluster/version_raiser.h"

#include <gmock/gmock.h>

#include "placement/testing/placement_fixture.h"

namespace rutile::placement {
namespace {

class VersionRaiserTest : public PlacementFixture {
 protected:
  std::uint64_t VersionAfterTimer() {
    raiser_.RaiseIfAgreed();
    group_.CommitAll();
    return group_.View()->cluster_version;
  }

  VersionRaiser raiser_{group_, membership_, stores_, proposer_, clock_};
};

TEST_F(VersionRaiserTest, RaisesOnceAllNodesHaveReported) {
  Report(1);
  Report(2);
  EXPECT_EQ(VersionAfterTimer(), cluster_version::kFirst);
  Report(3, cluster_version::kMoves);
  EXPECT_EQ(VersionAfterTimer(), cluster_version::kMoves);
}

TEST_F(VersionRaiserTest, StopsWaitingForUnregisteredNodesAfterTheGracePeriod) {
  machine_clock_.Advance(Seconds(10));
  Report(1);
  EXPECT_EQ(VersionAfterTimer(), cluster_version::kNewest);
}

TEST_F(VersionRaiserTest, ErrorNamesTheNodeThatHoldsTheVersionBack) {
  Report(2, cluster_version::kSplits);
  Status status;
  raiser_.ReachVersion(cluster_version::kMoves, [&](const Status& reached) { status = reached; });
  EXPECT_EQ(status.code(), Code::kFailedPrecondition);
  EXPECT_THAT(std::string(status.message()), ::testing::HasSubstr("by node n2"));
}

}  // namespace
}  // namespace rutile::placement
