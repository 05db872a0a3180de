#include "server/storage/data_directory.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>

#include "env/testing/temporary_directory.h"
#include "server/testing/recorded_log.h"
#include "store/snapshot/snapshot_file.h"

namespace rutile::server {
namespace {

class DataDirectoryTest : public ::testing::Test {
 protected:
  const testing::TemporaryDirectory root_;
  const std::string path_ = root_.path() + "/data";
  RecordedLog log_;
};

TEST_F(DataDirectoryTest, IsLockedUntilItsOwnerIsDestroyed) {
  auto first = std::make_unique<DataDirectory>(path_, log_.logger());
  DataDirectory second(path_, log_.logger());
  ASSERT_TRUE(first->Lock().ok());
  EXPECT_FALSE(second.Lock().ok());
  first.reset();
  EXPECT_TRUE(second.Lock().ok());
}

TEST_F(DataDirectoryTest, BothViewsAreTheSameWithoutAKey) {
  DataDirectory directory(path_, log_.logger());
  ASSERT_TRUE(directory.Lock().ok());
  ASSERT_TRUE(directory.OpenEncryption("").ok());
  EXPECT_EQ(&directory.data_files(), &directory.files());
  EXPECT_EQ(directory.engine_env(), nullptr);
}

TEST_F(DataDirectoryTest, SnapshotFilesAreEncryptedWithAKey) {
  posix::PosixFileSystem outside(root_.path());
  ASSERT_TRUE(WriteFileAtomically(outside, ".", "key", std::string(64, 'a') + "\n").ok());
  DataDirectory directory(path_, log_.logger());
  ASSERT_TRUE(directory.Lock().ok());
  ASSERT_TRUE(directory.OpenEncryption(root_.path() + "/key").ok());
  const std::string snapshots(store::SnapshotFile::Directory());
  ASSERT_TRUE(directory.data_files().CreateDirectories(snapshots).ok());
  ASSERT_TRUE(WriteFileAtomically(directory.data_files(), snapshots, "1", "user data").ok());
  EXPECT_EQ(directory.data_files().ReadAll(snapshots + "/1").value(), "user data");
  EXPECT_EQ(directory.files().ReadAll(snapshots + "/1").value().find("user data"),
            std::string::npos);
  EXPECT_NE(directory.engine_env(), nullptr);
}

}  // namespace

}  // namespace rutile::server
