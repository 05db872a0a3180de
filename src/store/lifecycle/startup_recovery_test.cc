#include "store/lifecycle/startup_recovery.h"

#include <gtest/gtest.h>

#include "codec/keys.h"
#include "store/testing/store_components.h"

namespace rutile::store {
namespace {

using StartupRecoveryTest = testing::StoreComponents;

TEST_F(StartupRecoveryTest, AnInterruptedDestructionIsFinishedAndNotUndone) {
  const Region region = MakeRegion(5, "a", "d");
  Put(engine::ColumnFamily::kMeta, codec::RegionKey(region.id), EncodeRegion(region));
  Put(engine::ColumnFamily::kMeta, codec::TombstoneKey(region.id),
      EncodeTombstone({.peer = PeerId(51)}));
  Put(engine::ColumnFamily::kDefault, codec::DataKey("b"), "value");
  ASSERT_TRUE(Recover({region}).ok());
  EXPECT_EQ(registry_.Find(region.id), nullptr);
  EXPECT_EQ(registry_.Tombstones().size(), 1U);
  EXPECT_FALSE(Has(engine::ColumnFamily::kDefault, codec::DataKey("b")));
}

TEST_F(StartupRecoveryTest, DataWithoutTheirLogAreCorruption) {
  const Region region = MakeRegion(5, "a", "d");
  Put(engine::ColumnFamily::kMeta, codec::RegionKey(region.id), EncodeRegion(region));
  Put(engine::ColumnFamily::kMeta, codec::AppliedKey(region.id),
      EncodeApplied({Term(2), Index(9)}));
  EXPECT_EQ(Recover({}).code(), Code::kCorruption);
}

TEST_F(StartupRecoveryTest, OverlappingRegionsAreCorruption) {
  EXPECT_EQ(Recover({MakeRegion(5, "a", "d"), MakeRegion(6, "c", "e")}).code(), Code::kCorruption);
}

TEST_F(StartupRecoveryTest, TheLogOfASplitChildWaitsForItsData) {
  const wal::RegionLog log{.peer = PeerId(61), .base = kInitialLogId, .last = kInitialLogId};
  ASSERT_TRUE(Recover({}, {{RegionId(6), log}}).ok());
  EXPECT_EQ(registry_.Find(RegionId(6)), nullptr);
  EXPECT_TRUE(registry_.IsRebuilding());
}

}  // namespace
}  // namespace rutile::store
