#include "store/admin/merge_handover.h"

#include <gtest/gtest.h>

#include <optional>
#include <vector>

#include "store/testing/store_components.h"

namespace rutile::store {
namespace {

// Region 5 merges into region 6.
class MergeHandoverTest : public testing::StoreComponents {  // NOLINT(*-virtual-class-destructor)
 protected:
  MergeHandoverTest() {
    host_.on_merge_source_stopped = [this](RegionId target, RangeTransfer result) {
      registry_.handover().OnSourceStopped(target, result);
    };
    frozen_.pending_merge = PendingMerge{.target = target_.id, .epoch = target_.epoch};
    merged_.last_merge_source = source_.id;
  }

  // Without a source, the target has learned of the merge from a snapshot.
  void Begin(const std::optional<Region>& source) {
    executor_.Post([this, source] {
      registry_.handover().Begin({.target = merged_, .source = source}, executor_,
                                 [this](RangeTransfer result) { results_.push_back(result); });
    });
    Settle();
  }
  RegionId OwnerOfSourceKeys() {
    RegionId owner;
    registry_.WithRanges([&](const RegionMap& ranges) { owner = ranges.Seek("a"); });
    return owner;
  }

  const Region source_ = MakeRegion(5, "a", "b");
  const Region target_ = MakeRegion(6, "b", "d");
  Region frozen_ = source_;
  Region merged_ = MakeRegion(6, "a", "d", /*version=*/2);
  std::vector<RangeTransfer> results_;
};

TEST_F(MergeHandoverTest, TheTargetGetsTheKeysOnceTheSourceHasStopped) {
  Start({frozen_, target_});
  Begin(frozen_);
  EXPECT_EQ(results_, std::vector{RangeTransfer::kComplete});
  EXPECT_EQ(registry_.Find(source_.id), nullptr);
  EXPECT_TRUE(registry_.LastKnownDescriptor(source_.id).IsMergedAway());
  EXPECT_EQ(OwnerOfSourceKeys(), target_.id);
}

TEST_F(MergeHandoverTest, ASourceThatHasNotPreparedTheMergeIsLostAndKeepsItsKeys) {
  Start({source_, target_});
  Begin(frozen_);
  EXPECT_EQ(results_, std::vector{RangeTransfer::kSourceLost});
  EXPECT_EQ(OwnerOfSourceKeys(), source_.id);
}

TEST_F(MergeHandoverTest, AnAbsentSourceIsLost) {
  Start({target_});
  Begin(frozen_);
  EXPECT_EQ(results_, std::vector{RangeTransfer::kSourceLost});
}

TEST_F(MergeHandoverTest, AStoppedStoreDoesNotReportALostSource) {
  Start({frozen_, target_});
  registry_.Stop();
  Begin(frozen_);
  EXPECT_TRUE(results_.empty());
}

TEST_F(MergeHandoverTest, ASnapshotRetiresTheSourceAndWaitsForItsRemoval) {
  Start({source_, target_});
  Begin(std::nullopt);
  EXPECT_TRUE(registry_.Find(source_.id)->lease_state().is_retired);
  EXPECT_TRUE(results_.empty());
  registry_.Remove(source_.id, std::nullopt);
  Settle();
  EXPECT_EQ(results_, std::vector{RangeTransfer::kComplete});
  EXPECT_EQ(OwnerOfSourceKeys(), target_.id);
}

TEST_F(MergeHandoverTest, ASnapshotWaitsForKeysThatNoReplicaOwns) {
  Start({target_});
  const Region other = MakeRegion(7, "a", "b");
  registry_.WithRanges([&](RegionMap& ranges) { ranges.Claim(other); });
  Begin(std::nullopt);
  EXPECT_TRUE(results_.empty());
  registry_.WithRanges([&](RegionMap& ranges) { ranges.Release(other.id); });
  Settle();
  EXPECT_EQ(results_, std::vector{RangeTransfer::kComplete});
}

}  // namespace
}  // namespace rutile::store
