#include "server/storage/foreign_data.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <string>
#include <vector>

#include "env/posix/posix_files.h"
#include "env/testing/temporary_directory.h"

namespace rutile::server {
namespace {

using ::testing::AllOf;
using ::testing::HasSubstr;

// Returns the error for a directory with these files, each of which holds `content`.
std::string VerdictOn(const std::vector<std::string>& paths, const std::string& content = "x") {
  const testing::TemporaryDirectory root;
  for (const std::string& path : paths) {
    const std::filesystem::path file = root.path() + "/" + path;
    std::filesystem::create_directories(file.parent_path());
    std::ofstream(file) << content;
  }
  posix::PosixFileSystem files(root.path());
  return std::string(CheckNoForeignData(files, "data").message());
}

auto NamesWithMigration(const std::string& owner) {
  return AllOf(HasSubstr("files of " + owner + " ("), HasSubstr("rutile migrate start"));
}

TEST(ForeignData, TheFilesOfATikvClusterAreNamedWithTheMigration) {
  EXPECT_THAT(VerdictOn({"LOCK", "db/CURRENT", "db/000012.sst"}), NamesWithMigration("TiKV"));
  EXPECT_THAT(VerdictOn({"raft-engine/0000000000000001.raftlog"}), NamesWithMigration("TiKV"));
  EXPECT_THAT(VerdictOn({"tikv0/last_tikv.toml", "lost+found/x"}), NamesWithMigration("TiKV"));
  EXPECT_THAT(VerdictOn({"member/snap/db", "region-meta/CURRENT"}), NamesWithMigration("PD"));
  EXPECT_THAT(VerdictOn({"default.etcd/member/snap/db"}), NamesWithMigration("etcd or PD"));
  EXPECT_THAT(VerdictOn({"wal/0000000000000000-0000000000000000.wal"}),
              NamesWithMigration("etcd or PD"));
  EXPECT_THAT(VerdictOn({"IDENTITY", "CURRENT", "MANIFEST-000005"}),
              NamesWithMigration("RocksDB or LevelDB"));
}

TEST(ForeignData, OtherDatabasesAreRefusedToo) {
  EXPECT_THAT(VerdictOn({"pgdata/PG_VERSION"}), HasSubstr("PostgreSQL (pgdata/PG_VERSION)"));
  EXPECT_THAT(VerdictOn({"ibdata1"}), HasSubstr("MySQL"));
}

TEST(ForeignData, MountPointsConfigurationsAndCertificatesAreAccepted) {
  EXPECT_EQ(VerdictOn({}), "");
  EXPECT_EQ(VerdictOn({"lost+found/MANIFEST-000001", "rutile.toml", "tikv.toml", "tls/ca.pem",
                       "secret", "node.log", "backup/backupmeta", "backup/1_2_write.sst"}),
            "");
}

TEST(ForeignData, ADirectoryThatANodeHasUsedIsAccepted) {
  EXPECT_EQ(VerdictOn({"IDENTITY", "db/CURRENT", "last_tikv.toml"}, "rutile-data\n"), "");
  EXPECT_EQ(VerdictOn({"RUNS", "last_tikv.toml"}), "");
  EXPECT_EQ(VerdictOn({"kv/MANIFEST-000005", "wal/0000000000000001.log"}), "");
  EXPECT_EQ(VerdictOn({"old/RUNS", "old/kv/MANIFEST-000005"}), "");
}

}  // namespace
}  // namespace rutile::server
