#include "transfer/repository/prune.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "env/testing/temporary_directory.h"
#include "transfer/repository/location_lock.h"

namespace rutile::backup {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

class BackupPrune : public ::testing::Test {
 protected:
  // Writes the single object of a backup, or of a segment if `since` is set, but not the manifest.
  BackupManifest Write(std::uint64_t timestamp, std::uint64_t since = 0) {
    BackupManifest manifest;
    manifest.set_timestamp(timestamp);
    manifest.set_since(since);
    const char* const directory = since == 0 ? Repository::kData : Repository::kCommits;
    *manifest.add_spans()->add_layers()->mutable_pairs() =
        repository_.PutObject(directory, timestamp, "pairs").value();
    return manifest;
  }
  BackupManifest Saved(const BackupManifest& manifest) {
    EXPECT_TRUE(repository_.Save(manifest).ok());
    return manifest;
  }
  static std::string FileOf(const BackupManifest& manifest) {
    return manifest.spans(0).layers(0).pairs().name();
  }
  bool Exists(const std::string& name) { return repository_.storage().Get(name).ok(); }

  const rutile::testing::TemporaryDirectory directory_;
  Repository repository_{external::NewLocalStorage(directory_.path())};
};

TEST_F(BackupPrune, RemovesWhatKilledRunsLeftAndNothingElse) {
  const std::vector<std::string> kept = {FileOf(Saved(Write(10))), FileOf(Saved(Write(20, 10))),
                                         "data/README", "backups/notes.new"};
  const BackupManifest unfinished = Write(30);
  ASSERT_TRUE(repository_.SaveUnfinished(unfinished).ok());
  const std::vector<std::string> left = {FileOf(Write(40)),
                                         FileOf(Write(15, 10)),
                                         FileOf(Write(50, 20)),
                                         FileOf(unfinished) + ".new",
                                         "backups/00000000000000000030.new",
                                         "archive/00000000000000000050-00000000000000000020.new",
                                         "unfinished/manifest.new",
                                         "checkpoint/manifest.new"};
  for (const auto* names : {&kept, &left}) {
    for (const std::string& name : *names) ASSERT_TRUE(repository_.storage().Put(name, "").ok());
  }
  EXPECT_EQ(left.size(), Prune(repository_, {.keeps_unfinished = true}).value().files);
  for (const std::string& name : left) EXPECT_FALSE(Exists(name)) << name;
  EXPECT_TRUE(Exists(FileOf(unfinished)));
  EXPECT_TRUE(Prune(repository_, {}).value().unfinished);
  EXPECT_FALSE(Exists(FileOf(unfinished)) || Exists("unfinished/manifest"));
  for (const std::string& name : kept) EXPECT_TRUE(Exists(name)) << name;
}

TEST_F(BackupPrune, CleansUpAfterAFirstBackupThatFailed) {
  Write(10);
  EXPECT_EQ(1U, Prune(repository_, {}).value().files);
  EXPECT_EQ(Code::kNotFound, Prune(repository_, {}).status().code());
}

TEST_F(BackupPrune, LeavesTheFilesOfASegmentThatIsBeingWritten) {
  const std::string obsolete = FileOf(Saved(Write(8, 5)));
  Saved(Write(20));
  auto lock =
      LocationLock::Acquire(repository_.storage(), LocationLock::Purpose::kLogBackup, {}).value();
  const std::string in_flight = FileOf(Write(15, 8));
  EXPECT_EQ(1U, Prune(repository_, {}).value().segments);
  EXPECT_FALSE(Exists(obsolete));
  EXPECT_TRUE(Exists(in_flight));
  lock.reset();
  ASSERT_TRUE(Prune(repository_, {}).ok());
  EXPECT_FALSE(Exists(in_flight));
}

TEST_F(BackupPrune, NeverRemovesTheLastIntactBackup) {
  Saved(Write(10));
  Saved(Write(20));
  const std::string newest = FileOf(Saved(Write(30)));
  ASSERT_TRUE(repository_.storage().Put(newest, "damaged").ok());
  EXPECT_EQ(Code::kCorruption, Prune(repository_, {}).status().code());
  ASSERT_TRUE(repository_.storage().Remove(newest).ok());
  EXPECT_EQ(Code::kCorruption,
            Prune(repository_, {.check = CheckDepth::kPresence}).status().code());
  EXPECT_THAT(repository_.Backups().value(), ElementsAre(10, 20, 30));
  EXPECT_EQ(1U, Prune(repository_, {.keep = 2}).value().backups);
}

TEST(CountExpired, KeepsTheBackupThatTheOldestRetainedTimeNeeds) {
  const std::vector<std::uint64_t> backups = {10, 20, 30};
  EXPECT_EQ(CountExpired(backups, {.keep_since = 19}), 0u);
  EXPECT_EQ(CountExpired(backups, {.keep_since = 20}), 1u);
  EXPECT_EQ(CountExpired(backups, {.keep_since = 29}), 1u);
  EXPECT_EQ(CountExpired(backups, {.keep_since = 99}), 2u);
  EXPECT_EQ(CountExpired(backups, {.keep = 2, .keep_since = 99}), 1u);
  EXPECT_EQ(CountExpired({}, {}), 0u);
}

TEST_F(BackupPrune, NeverRemovesTheBackupsOfAnotherCluster) {
  Saved(Write(10));
  BackupManifest other = Write(20);
  other.set_cluster_id(2);
  Saved(other);
  EXPECT_THAT(Prune(repository_, {}).status().ToString(), HasSubstr("two clusters"));
  EXPECT_THAT(repository_.Backups().value(), ElementsAre(10, 20));
}

}  // namespace
}  // namespace rutile::backup
