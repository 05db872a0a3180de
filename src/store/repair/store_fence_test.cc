#include "store/repair/store_fence.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>

#include "codec/keys.h"
#include "engine/memory/memory_engine.h"
#include "env/sim/sim_files.h"

namespace rutile::store {
namespace {

class StoreFenceTest : public ::testing::Test {
 protected:
  // An engine that is opened again has only what was flushed.
  std::unique_ptr<engine::KvEngine> Open() { return engine::OpenMemoryEngine(disk_, "kv").value(); }

  sim::World world_{1};
  sim::SimFileSystem disk_{world_};
};

TEST_F(StoreFenceTest, FencedStoresAddUpAndSurviveACrash) {
  StoreFence fence;
  ASSERT_TRUE(fence.Update(*Open(), {StoreId(2)}, /*is_recovering=*/false).ok());
  ASSERT_TRUE(fence.Update(*Open(), {StoreId(300)}, /*is_recovering=*/true).ok());
  EXPECT_EQ(Open()->Get(engine::ColumnFamily::kMeta, codec::StoreFenceKey()).value(),
            "\x01\x01\x02\xac\x02");

  StoreFence loaded;
  EXPECT_FALSE(loaded.Contains(StoreId(2)));
  ASSERT_TRUE(loaded.Load(*Open()).ok());
  EXPECT_THAT(loaded.stores(), ::testing::ElementsAre(StoreId(2), StoreId(300)));
  EXPECT_TRUE(loaded.Contains(StoreId(2)));
  EXPECT_FALSE(loaded.Contains(StoreId(1)));
  EXPECT_TRUE(loaded.is_recovering());
}

TEST_F(StoreFenceTest, AnUnknownFormatIsAnError) {
  const std::unique_ptr<engine::KvEngine> engine = Open();
  engine::WriteBatch batch;
  batch.Put(engine::ColumnFamily::kMeta, codec::StoreFenceKey(), "\x02\x01");
  ASSERT_TRUE(engine->Write(batch).ok());
  EXPECT_EQ(StoreFence().Load(*engine).code(), Code::kCorruption);
}

}  // namespace
}  // namespace rutile::store
