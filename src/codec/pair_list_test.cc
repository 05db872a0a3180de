#include "codec/pair_list.h"

#include <gtest/gtest.h>

namespace rutile::pairs {
namespace {

using namespace std::string_literals;

std::string TwoPairs() { return "\x01k\x02vv\xac\x02\x00"s + "\x00\x00\x07\x01"s; }

TEST(PairList, HasGoldenBytes) {
  std::string list;
  Append({.key = "k", .value = "vv", .time = 300}, &list);
  Append({.time = 7, .is_deleted = true}, &list);
  EXPECT_EQ(TwoPairs(), list);
  const std::vector<Pair> pairs = DecodeList(list).value();
  ASSERT_EQ(2u, pairs.size());
  EXPECT_EQ("vv", pairs[0].value);
  EXPECT_EQ(300u, pairs[0].time);
  EXPECT_EQ(list.substr(0, 8), pairs[0].record);
  EXPECT_TRUE(pairs[1].is_deleted);
}

TEST(PairList, ATruncatedRecordIsRejected) {
  for (std::size_t size = 1; size < TwoPairs().size(); ++size) {
    EXPECT_EQ(size == 8, DecodeList(TwoPairs().substr(0, size)).ok()) << size;
  }
}

// The expected hash was computed with Python's `xxhash`.
TEST(Fingerprint, HasGoldenBytes) {
  const Fingerprints one = {Fingerprint::Of("record", 42)};
  EXPECT_EQ((Fingerprint{.high = 0x4fc60306fd33239f, .low = 0xad79f68e194ebf1b}), one[0]);
  EXPECT_EQ(one, DecodeFingerprints(Encode(one)).value());
  EXPECT_FALSE(DecodeFingerprints("short").ok());
}

}  // namespace
}  // namespace rutile::pairs
