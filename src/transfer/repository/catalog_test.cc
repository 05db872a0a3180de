#include "transfer/repository/catalog.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "env/testing/temporary_directory.h"

namespace rutile::backup {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

class BackupCatalog : public ::testing::Test {
 protected:
  void AddSegment(std::uint64_t since, std::uint64_t until,
                  std::optional<std::uint64_t> previous_end = {}) {
    BackupManifest manifest;
    manifest.set_cluster_id(1);
    manifest.set_since(since);
    manifest.set_timestamp(until);
    if (previous_end) manifest.set_previous_end(*previous_end);
    ASSERT_TRUE(repository_.Save(manifest).ok());
  }
  void AddBackup(std::uint64_t id) { AddSegment(0, id); }
  Status SaveCheckpoint(std::uint64_t timestamp) {
    BackupManifest checkpoint;
    checkpoint.set_timestamp(timestamp);
    return repository_.SaveCheckpoint(checkpoint);
  }

  std::vector<std::string> LogGaps() {
    std::vector<std::string> shown;
    const auto gaps = FindLogGaps(repository_, Catalog::Load(repository_).value());
    for (const LogGap& gap : gaps.value()) {
      shown.push_back(std::to_string(gap.since) + "-" + std::to_string(gap.until) +
                      (gap.is_lost ? " lost" : " stopped") +
                      (gap.is_before_newest_backup ? ", superseded" : ""));
    }
    return shown;
  }
  Status CheckOwnerIs(std::uint64_t cluster_id) {
    return CheckOwner(repository_, Catalog::Load(repository_).value(), cluster_id);
  }

  const rutile::testing::TemporaryDirectory directory_;
  Repository repository_{external::NewLocalStorage(directory_.path())};
};

TEST_F(BackupCatalog, TheRestorableRangeIsTheNewestOneWithoutAGap) {
  const auto range = [this] {
    const Catalog catalog = Catalog::Load(repository_).value();
    const RestorableRange found =
        FindRestorableRange(catalog, FindLogGaps(repository_, catalog).value());
    return std::to_string(found.from) + "-" + std::to_string(found.to) +
           (found.ends_at_gap ? " gap" : "");
  };
  AddBackup(10);
  EXPECT_EQ(range(), "10-10");
  AddSegment(10, 25);
  AddBackup(20);
  EXPECT_EQ(range(), "10-25");
  AddSegment(30, 50, /*previous_end=*/25);
  EXPECT_EQ(range(), "10-25 gap");
  AddBackup(40);
  EXPECT_EQ(range(), "40-50");
  AddBackup(60);
  EXPECT_EQ(range(), "40-50");
  AddSegment(50, 70);
  EXPECT_EQ(range(), "40-70");
}

TEST_F(BackupCatalog, FindsSegmentsLostAtTheBeginningMiddleAndEnd) {
  AddBackup(10);
  AddSegment(20, 30);
  AddSegment(40, 50);
  ASSERT_TRUE(SaveCheckpoint(60).ok());
  EXPECT_THAT(LogGaps(), ElementsAre("10-20 lost", "30-40 lost", "50-60 lost"));
  AddBackup(45);
  EXPECT_THAT(LogGaps(),
              ElementsAre("10-20 lost, superseded", "30-40 lost, superseded", "50-60 lost"));
}

TEST_F(BackupCatalog, OverlapsAndTimesBeforeTheOldestBackupAreNoGaps) {
  AddSegment(1, 2);
  AddBackup(10);
  AddSegment(5, 20);
  AddSegment(22, 25);
  AddSegment(15, 30);
  ASSERT_TRUE(SaveCheckpoint(25).ok());
  EXPECT_THAT(LogGaps(), IsEmpty());
}

TEST_F(BackupCatalog, ALateFirstStartIsAGapUntilTheNextBackup) {
  AddBackup(10);
  AddSegment(20, 30, 0);
  EXPECT_THAT(LogGaps(), ElementsAre("10-20 stopped"));
  AddBackup(25);
  EXPECT_THAT(LogGaps(), IsEmpty());
}

TEST_F(BackupCatalog, ARestartDoesNotHideALostSegmentBeforeIt) {
  AddBackup(10);
  AddSegment(10, 20, 0);
  AddBackup(40);
  AddSegment(40, 50, 30);
  EXPECT_THAT(LogGaps(), ElementsAre("20-40 lost, superseded"));
  AddSegment(20, 30);
  EXPECT_THAT(LogGaps(), ElementsAre("30-40 stopped, superseded"));
}

TEST_F(BackupCatalog, AnEarlierReleaseMayHaveStartedTheLogAtALaterBackup) {
  AddBackup(10);
  AddBackup(20);
  AddSegment(20, 30);
  EXPECT_THAT(LogGaps(), IsEmpty());
}

TEST_F(BackupCatalog, AnyKindOfManifestClaimsTheLocation) {
  EXPECT_TRUE(CheckOwnerIs(2).ok());
  BackupManifest unfinished;
  unfinished.set_cluster_id(1);
  ASSERT_TRUE(repository_.SaveUnfinished(unfinished).ok());
  EXPECT_THAT(CheckOwnerIs(2).ToString(), HasSubstr("an unfinished backup of cluster 1"));
  AddSegment(10, 20);
  EXPECT_THAT(CheckOwnerIs(2).ToString(), HasSubstr("a log backup of cluster 1"));
  AddBackup(10);
  ASSERT_TRUE(repository_.storage().Put("backups/00000000000000000011", "damaged").ok());
  EXPECT_THAT(CheckOwnerIs(2).ToString(), HasSubstr("backups of cluster 1"));
  EXPECT_TRUE(CheckOwnerIs(1).ok());
}

TEST_F(BackupCatalog, AManifestUnderAnotherNameIsDamage) {
  AddBackup(10);
  const std::string file = repository_.storage().Get("backups/00000000000000000010").value();
  ASSERT_TRUE(repository_.storage().Put("backups/00000000000000000020", file).ok());
  EXPECT_EQ(Code::kCorruption, repository_.LoadBackup(20).status().code());
}

}  // namespace
}  // namespace rutile::backup
