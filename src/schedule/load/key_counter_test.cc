#include "schedule/load/key_counter.h"

#include <gtest/gtest.h>

#include <memory>

namespace rutile::schedule {
namespace {

// Each count takes one second. Region N has 100 * N bytes, and region 9 has no replica.
class KeyCounterTest : public ::testing::Test, public Clock {
 protected:
  using Counts = std::map<RegionId, std::uint64_t>;
  static constexpr RegionId kA{2};
  static constexpr RegionId kB{3};

  Instant Now() const override { return now_; }
  std::uint64_t WallMillis() const override { return 0; }

  std::optional<store::LeaseState> FindReplica(RegionId id) const {
    if (id == RegionId(9)) return std::nullopt;
    const store::Region region{.id = id, .peers = {{.id = PeerId(1), .store = StoreId(1)}}};
    return store::LeaseState{.region = std::make_shared<store::Region>(region),
                             .has_consistent_data = true,
                             .applied = applied_};
  }
  Result<std::uint64_t> CountKeys(const store::Region& region) {
    now_ += Seconds(1);
    if (!keys_.contains(region.id)) return Status(Code::kCorruption, "damaged");
    return keys_.at(region.id);
  }

  Instant now_ = {};
  Index applied_{1};
  Counts keys_ = {{kA, 10}, {kB, 60}};
  KeyCounter counter_{{.clock = *this,
                       .find_replica = [this](RegionId id) { return FindReplica(id); },
                       .bytes_of = [](RegionId id) { return 100 * id.value(); },
                       .count_keys = [this](const auto& region) { return CountKeys(region); }}};
};

TEST_F(KeyCounterTest, ACountIsReusedUntilTheReplicaAppliesAnEntry) {
  EXPECT_EQ(counter_.Count({kA}, now_ + Seconds(9)), (Counts{{kA, 10}}));
  keys_[kA] = 11;
  EXPECT_EQ(counter_.Count({kA}, now_ + Seconds(9)), (Counts{{kA, 10}}));
  applied_ = Index(2);
  EXPECT_EQ(counter_.Count({kA}, now_ + Seconds(9)), (Counts{{kA, 11}}));
}

TEST_F(KeyCounterTest, RegionsAfterTheDeadlineAreEstimatedAndCountedNextTime) {
  EXPECT_EQ(counter_.Count({kA, kB}, now_ + Seconds(1)), (Counts{{kA, 10}, {kB, 15}}));
  applied_ = Index(2);
  EXPECT_EQ(counter_.Count({kA, kB}, now_ + Seconds(1)), (Counts{{kA, 10}, {kB, 60}}));
}

TEST_F(KeyCounterTest, RegionsWithoutAnyBasisAreLeftOut) {
  EXPECT_EQ(counter_.Count({kA}, now_), Counts());
  EXPECT_EQ(counter_.Count({RegionId(4), RegionId(9)}, now_ + Seconds(9)), Counts());
}

}  // namespace
}  // namespace rutile::schedule
