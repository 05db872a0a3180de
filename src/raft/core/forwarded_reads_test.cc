#include "raft/core/forwarded_reads.h"

#include <gtest/gtest.h>

namespace rutile::raft {
namespace {

TEST(ForwardedReads, NumbersAreNeverReusedAndRepliesCountOnce) {
  ForwardedReads reads(100);
  const ReadId first = reads.Add(ReadId(1), 3);
  EXPECT_EQ(std::vector<ReadId>{ReadId(1)}, reads.Abandon());
  const ReadId second = reads.Add(ReadId(1), 3);
  EXPECT_NE(first, second);
  EXPECT_FALSE(reads.Take(first).has_value()) << "a late reply to the first request";
  EXPECT_EQ(ReadId(1), reads.Take(second));
  EXPECT_FALSE(reads.Take(second).has_value());
}

TEST(ForwardedReads, ReadsTimeOut) {
  ForwardedReads reads(0);
  reads.Add(ReadId(5), 2);
  EXPECT_TRUE(reads.Tick().empty());
  EXPECT_EQ(std::vector<ReadId>{ReadId(5)}, reads.Tick());
  EXPECT_TRUE(reads.Tick().empty());
}

}  // namespace
}  // namespace rutile::raft
