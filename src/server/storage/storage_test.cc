#include "server/storage/storage.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <vector>

#include "server/testing/recorded_log.h"

namespace rutile::server {
namespace {

// Nothing here touches the disk.
class StorageTest : public ::testing::Test {
 protected:
  RecordedLog log_;
  DataDirectory directory_{"data", log_.logger()};
  Storage storage_{directory_, /*block_cache_bytes=*/1 << 20, log_.logger()};
  std::vector<Code> fatal_;
  const Storage::FailureHandler fail_ =
      storage_.FilterFailures([this](const Status& status) { fatal_.push_back(status.code()); });
};

TEST_F(StorageTest, FullDiskIsFatalOnlyWhileTheNodeRuns) {
  const Status full(Code::kResourceExhausted, "no space");
  fail_(full);
  EXPECT_TRUE(fatal_.empty());
  storage_.SetRunning(true);
  fail_(full);
  EXPECT_EQ(fatal_.size(), 1u);
  storage_.SetRunning(false);
  fail_(full);
  EXPECT_EQ(fatal_.size(), 1u);
}

TEST_F(StorageTest, IoErrorIsFatalEvenDuringTheStart) {
  fail_(Status(Code::kIoError, "bad sector"));
  EXPECT_THAT(fatal_, ::testing::ElementsAre(Code::kIoError));
}

TEST_F(StorageTest, EngineWaitsForSpaceOnlyWhileTheNodeRuns) {
  const engine::RocksOptions rocks = storage_.EngineOptions({}, 100);
  EXPECT_TRUE(rocks.fail_on_no_space->load());
  storage_.SetRunning(true);
  EXPECT_FALSE(rocks.fail_on_no_space->load());
}

}  // namespace

}  // namespace rutile::server
