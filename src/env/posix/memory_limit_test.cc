#include "env/posix/memory_limit.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>

namespace rutile::posix {
namespace {

class MemoryLimitTest : public ::testing::Test {
 protected:
  MemoryLimitTest() { std::filesystem::remove_all(root_); }
  ~MemoryLimitTest() override { std::filesystem::remove_all(root_); }
  void Write(const std::string& path, const std::string& text) const {
    const std::filesystem::path file = root_ / path;
    std::filesystem::create_directories(file.parent_path());
    std::ofstream(file) << text << "\n";
  }
  std::uint64_t Limit(const std::string& groups) const {
    return CgroupMemoryLimit(groups, root_.string());
  }

  const std::filesystem::path root_ =
      std::filesystem::temp_directory_path() / ("memory-limit-" + std::to_string(::getpid()));
};

TEST_F(MemoryLimitTest, IsTheSmallestLimitOfTheCgroupAndItsAncestors) {
  Write("a/b/memory.max", "max");
  Write("a/memory.max", "5000");
  EXPECT_EQ(Limit("0::/a/b\n"), 5000u);
  Write("a/b/memory.max", "3000");
  EXPECT_EQ(Limit("0::/a/b\n"), 3000u);
  EXPECT_EQ(Limit("0::/\n"), 0u);
}

TEST_F(MemoryLimitTest, SupportsCgroupV1) {
  Write("memory/x/memory.limit_in_bytes", "7000");
  EXPECT_EQ(Limit("3:cpu,cpuacct:/x\n2:memory:/x\n0::/\n"), 7000u);
}

TEST_F(MemoryLimitTest, UsesTheRootCgroupInAContainer) {
  Write("memory.max", "9000");
  EXPECT_EQ(Limit("0::/docker/of-the-host\n"), 9000u);
}

TEST_F(MemoryLimitTest, IsThePhysicalMemoryWithoutCgroups) {
  EXPECT_EQ(Limit(""), 0u);
  EXPECT_EQ(Limit("nonsense\n"), 0u);
  EXPECT_GT(MemoryLimit(), std::uint64_t{64} << 20);
}

}  // namespace
}  // namespace rutile::posix
