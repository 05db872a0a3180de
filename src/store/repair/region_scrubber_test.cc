#include "store/repair/region_scrubber.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>

#include "engine/memory/damaged_engine.h"
#include "engine/memory/memory_engine.h"
#include "env/sim/machine.h"
#include "env/sim/sim_files.h"

namespace rutile::store {
namespace {

class RegionScrubberTest : public ::testing::Test {
 protected:
  void SetUp() override {
#ifdef RUTILE_THREAD_SANITIZER
    GTEST_SKIP() << "a simulated world has one thread";
#endif
    engine::WriteBatch batch;
    for (const char* key : {"a", "b", "c", "d", "x"}) {  // Each value takes a whole step.
      batch.Put(engine::ColumnFamily::kDefault, key, std::string(std::size_t{1} << 20, 'v'));
    }
    ASSERT_TRUE(engine_->Write(batch).ok());
    machine_.Boot();
    scrubber_ = std::make_unique<RegionScrubber>(
        RegionScrubber::Deps{.engine = *engine_,
                             .executor = machine_.NewExecutor("scrub"),
                             .clock = machine_.clock(),
                             .on_failed_read = [this] { ++failed_reads_; }});
  }

  bool AskAfter(Duration delay) {
    world_.RunFor(delay);
    scrubber_->Expire();
    return scrubber_->EnsureScrubbed(region_, {{engine::ColumnFamily::kDefault, "a", "m"},
                                               {engine::ColumnFamily::kWrite, "a", "m"}});
  }
  void DamageAt(const std::string& key) {
    damage_->push_back({.first = key, .last = key, .what = "damaged", .bad_key = key});
  }

  sim::World world_{1};
  sim::SimNetwork network_{world_};
  sim::Machine machine_{world_, network_, StoreId(1), {}};
  sim::SimFileSystem disk_{world_};
  std::shared_ptr<engine::DamagedSsts> damage_ = std::make_shared<engine::DamagedSsts>();
  std::unique_ptr<engine::KvEngine> engine_ =
      engine::WithDamagedSsts(engine::OpenMemoryEngine(disk_, "kv").value(), damage_).value();
  std::unique_ptr<RegionScrubber> scrubber_;
  Region region_{.id = kFirstUserRegion};
  int failed_reads_ = 0;
};

TEST_F(RegionScrubberTest, ReadsToTheEndOfTheRegionOnceWhileItIsAsked) {
  DamageAt("d");
  EXPECT_FALSE(AskAfter(Seconds(1)));
  for (int i = 0; i < 100; ++i) EXPECT_TRUE(AskAfter(Seconds(10)));
  EXPECT_EQ(failed_reads_, 1);
}

TEST_F(RegionScrubberTest, DoesNotReadOtherRegions) {
  DamageAt("x");
  EXPECT_FALSE(AskAfter(Seconds(1)));
  EXPECT_TRUE(AskAfter(Seconds(1)));
  EXPECT_EQ(failed_reads_, 0);
}

TEST_F(RegionScrubberTest, ReadsAgainAfterAMergeOrAPause) {
  DamageAt("d");
  EXPECT_FALSE(AskAfter(Seconds(1)));
  ++region_.epoch.version;
  EXPECT_FALSE(AskAfter(Seconds(1)));
  EXPECT_FALSE(AskAfter(Seconds(60)));
  EXPECT_TRUE(AskAfter(Seconds(1)));
  EXPECT_EQ(failed_reads_, 3);
}

}  // namespace
}  // namespace rutile::store
