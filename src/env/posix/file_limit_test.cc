#include "env/posix/file_limit.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/resource.h>

#include <algorithm>

namespace rutile::posix {
namespace {

using ::testing::HasSubstr;

TEST(FileLimit, IsRaisedToTheHardLimit) {
  rlimit before{};
  ASSERT_EQ(::getrlimit(RLIMIT_NOFILE, &before), 0);
  rlimit low = before;
  low.rlim_cur = 100;
  ASSERT_EQ(::setrlimit(RLIMIT_NOFILE, &low), 0);
  const Result<std::size_t> raised = RaiseFileLimit();
  rlimit after{};
  ASSERT_EQ(::getrlimit(RLIMIT_NOFILE, &after), 0);
  ASSERT_EQ(::setrlimit(RLIMIT_NOFILE, &before), 0);
  ASSERT_TRUE(raised.ok()) << raised.status().ToString();
  EXPECT_EQ(after.rlim_cur, before.rlim_max);
  EXPECT_GT(raised.value(), 100u);
}

TEST(FileLimit, TheNodesOwnFilesComeFirst) {
  for (const std::size_t limit : {256u, 1024u, 20'000u, 1'048'576u}) {
    const FileShares shares = DivideFileLimit(limit).value();
    // The remainder is for the WAL and the connections to other nodes.
    EXPECT_GE(limit - shares.engine - shares.connections, std::min<std::size_t>(limit / 4, 256));
    EXPECT_GE(shares.engine, std::min<std::size_t>(limit / 4, 512));
    EXPECT_GE(shares.connections, limit / 2);
    EXPECT_EQ(shares.is_low, limit <= 1024);
  }
  EXPECT_GE(DivideFileLimit(20'000).value().connections, 18'900u);
  // SSTs beyond this number are reopened on demand.
  EXPECT_EQ(DivideFileLimit(1'000'000).value().engine, 40'000u);
}

TEST(FileLimit, ATooLowLimitIsRejectedWithAdvice) {
  const Result<FileShares> shares = DivideFileLimit(100);
  ASSERT_EQ(shares.status().code(), Code::kResourceExhausted);
  EXPECT_THAT(shares.status().ToString(), HasSubstr("ulimit -n"));
}

}  // namespace
}  // namespace rutile::posix
