#include "store/replica/replica_lifecycle.h"

#include <gtest/gtest.h>

#include <memory>
#include <optional>

#include "env/sim/sim_log.h"
#include "store/testing/lone_peer.h"

namespace rutile::store {
namespace {

using Disposal = Teardown::Disposal;

class ReplicaLifecycleTest : public testing::LonePeer {  // NOLINT(*-virtual-class-destructor)
 protected:
  ReplicaLifecycle::Effects Step(const lifecycle::Event& event) {
    return lifecycle_.Step(event, {.raft = raft_,
                                   .members = members_,
                                   .split_merge = split_merge_,
                                   .liveness = liveness_,
                                   .random = random_,
                                   .logger = logger_,
                                   .now = Now(),
                                   .may_commit_merge = [this](const PendingMerge& /*merge*/) {
                                     return has_local_target_;
                                   }});
  }
  void Freeze() {
    region_.pending_merge = merge_;
    members_.SetRegion(std::make_shared<const Region>(region_));
  }
  // Commits an entry without applying it.
  void Commit() {
    Lead();
    Propose();
    Persist();
    Acknowledge(2);
  }

  const PendingMerge merge_{.target = RegionId(8)};
  bool has_local_target_ = true;
  sim::SimLogSink sink_{world_, StoreId(1), nullptr};
  Logger logger_{sink_, LogLevel::kError};
  GroupMembers members_{region_, kSelf, {}};
  SplitMergeState split_merge_{Index()};
  ReplicaLifecycle lifecycle_;
};

TEST_F(ReplicaLifecycleTest, ARemovedPeerStopsOnceAfterItHasAppliedWhatIsCommitted) {
  Commit();
  EXPECT_FALSE(Step(lifecycle::Removed{}).stop);
  EXPECT_FALSE(Step(lifecycle::Applied{}).stop);
  Apply();
  EXPECT_EQ(Step(lifecycle::Applied{}).stop, Disposal::kDestroy);
  EXPECT_FALSE(Step(lifecycle::Removed{}).stop);
}

TEST_F(ReplicaLifecycleTest, ARetirementDoesNotWaitForStuckApply) {
  Commit();
  EXPECT_FALSE(Step(lifecycle::Removed{}).stop);
  EXPECT_EQ(Step(lifecycle::ApplyStuck{}).stop, Disposal::kDestroy);
}

TEST_F(ReplicaLifecycleTest, ADamagedFollowerAsksItsLeaderUntilItIsIntact) {
  Follow(2, Term(1));
  const ReplicaLifecycle::Effects first = Step(lifecycle::DataChecked{DataState::kDamaged});
  EXPECT_TRUE(first.updates_priority);
  EXPECT_TRUE(first.starts_query_timer);
  EXPECT_EQ(first.message.value_or(ReplicaLifecycle::Message()).to, StoreId(2));
  EXPECT_FALSE(Step(lifecycle::DataChecked{DataState::kLost}).starts_query_timer);
  EXPECT_TRUE(Step(lifecycle::QueryTimer{}).message);
  Step(lifecycle::DataChecked{DataState::kIntact});
  EXPECT_FALSE(Step(lifecycle::QueryTimer{}).starts_query_timer);
}

TEST_F(ReplicaLifecycleTest, ASourceStopsOnlyForTheMergeThatItHasPrepared) {
  Freeze();
  EXPECT_EQ(Step(lifecycle::MergeCommitted{{.target = RegionId(9)}}).refused_merge_target,
            RegionId(9));
  EXPECT_EQ(Step(lifecycle::MergeCommitted{merge_}).stop, Disposal::kMerge);
}

TEST_F(ReplicaLifecycleTest, AMergedSourceStaysWhileTheLocalTargetMayNeedItsData) {
  Freeze();
  const lifecycle::RemoteRegion merged{AsMergedSource(region_)};
  EXPECT_FALSE(Step(merged).stop);
  has_local_target_ = false;
  EXPECT_EQ(Step(merged).stop, Disposal::kDestroy);
  EXPECT_EQ(Step(lifecycle::MergeCommitted{merge_}).refused_merge_target, merge_.target);
}

}  // namespace
}  // namespace rutile::store
