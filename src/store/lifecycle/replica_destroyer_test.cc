#include "store/lifecycle/replica_destroyer.h"

#include <gtest/gtest.h>

#include "codec/keys.h"
#include "store/testing/store_components.h"

namespace rutile::store {
namespace {

class ReplicaDestroyerTest : public testing::StoreComponents {
 protected:
  void SetUp() override {
    Start({region_});
    Put(engine::ColumnFamily::kDefault, codec::DataKey("b"), "inside");
    Put(engine::ColumnFamily::kDefault, codec::DataKey("d"), "outside");
    registry_.Find(region_.id)->Notify(lifecycle::Removed{});
    Settle();
  }
  void Destroy(const Region& applied) {
    destroyer_.Destroy(*registry_.Find(region_.id), PeerId(51), applied, region_, false);
    Settle();
  }
  bool HasKey(std::string_view key) {
    return Has(engine::ColumnFamily::kDefault, codec::DataKey(key));
  }

  const Region region_ = MakeRegion(5, "a", "d");
};

TEST_F(ReplicaDestroyerTest, OnlyATombstoneRemains) {
  Destroy(region_);
  EXPECT_EQ(registry_.Find(region_.id), nullptr);
  EXPECT_TRUE(registry_.WasUsed(region_.id));
  EXPECT_TRUE(Has(engine::ColumnFamily::kMeta, codec::TombstoneKey(region_.id)));
  EXPECT_FALSE(Has(engine::ColumnFamily::kMeta, codec::RegionKey(region_.id)));
  EXPECT_FALSE(HasKey("b"));
  EXPECT_TRUE(HasKey("d"));
}

TEST_F(ReplicaDestroyerTest, AMemberThatNeverHadDataLeavesNoTombstone) {
  Destroy({.id = region_.id});
  EXPECT_FALSE(registry_.WasUsed(region_.id));
  EXPECT_FALSE(Has(engine::ColumnFamily::kMeta, codec::TombstoneKey(region_.id)));
}

TEST_F(ReplicaDestroyerTest, AnOlderSnapshotDoesNotDelayTheDestruction) {
  const auto older = engine_.GetSnapshot();
  Destroy(region_);
  EXPECT_FALSE(HasKey("b"));
  EXPECT_EQ(registry_.Find(region_.id), nullptr);
  EXPECT_EQ(older->Get(engine::ColumnFamily::kDefault, codec::DataKey("b")).value(), "inside");
}

}  // namespace
}  // namespace rutile::store
