#include "env/posix/cpu_limit.h"

#include <gtest/gtest.h>

#include "env/posix/posix_files.h"
#include "env/testing/temporary_directory.h"

namespace rutile::posix {
namespace {

TEST(CpuLimit, IsTheSmallestCgroupQuotaRoundedUp) {
  const rutile::testing::TemporaryDirectory root;
  PosixFileSystem files(root.path());
  const auto write = [&](const std::string& directory, const char* name, const char* text) {
    ASSERT_TRUE(files.CreateDirectories(directory).ok());
    ASSERT_TRUE(files.Create(directory + "/" + name).value()->WriteAt(0, text).ok());
  };
  write("pods/one", "cpu.max", "max 100000\n");
  EXPECT_EQ(0u, CgroupCpuLimit("0::/pods/one\n", root.path()));
  write("pods", "cpu.max", "250000 100000\n");
  EXPECT_EQ(3u, CgroupCpuLimit("0::/pods/one\n", root.path()));

  write("cpu/old", "cpu.cfs_period_us", "100000\n");
  write("cpu/old", "cpu.cfs_quota_us", "-1\n");
  EXPECT_EQ(0u, CgroupCpuLimit("4:cpu,cpuacct:/old\n", root.path()));
  write("cpu/old", "cpu.cfs_quota_us", "50000\n");
  EXPECT_EQ(1u, CgroupCpuLimit("4:cpu,cpuacct:/old\n", root.path()));
  EXPECT_EQ(0u, CgroupCpuLimit("3:cpuset:/old\n", root.path()));
}

}  // namespace
}  // namespace rutile::posix
