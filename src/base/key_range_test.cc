#include "base/key_range.h"

#include <gtest/gtest.h>

namespace rutile {
namespace {

TEST(KeyRange, WithPrefixCoversAllKeysWithThePrefix) {
  EXPECT_EQ((KeyRange{"ab", "ac"}), KeyRange::WithPrefix("ab"));
  EXPECT_EQ((KeyRange{"a\xff\xff", "b"}), KeyRange::WithPrefix("a\xff\xff"));
  EXPECT_EQ((KeyRange{"\x7f", "\x80"}), KeyRange::WithPrefix("\x7f"));
  EXPECT_EQ((KeyRange{"\xff", ""}), KeyRange::WithPrefix("\xff"));
  EXPECT_EQ(KeyRange(), KeyRange::WithPrefix(""));
}

TEST(KeyRange, AnEmptyUpperBoundIsUnbounded) {
  const KeyRange closed{"b", "d"}, open{"c", ""};
  EXPECT_FALSE(closed.Contains(open));
  EXPECT_TRUE(KeyRange().Contains(open));
  EXPECT_FALSE(closed.Contains("d"));
  EXPECT_EQ((KeyRange{"c", "d"}), closed.Intersect(open));
  EXPECT_EQ((KeyRange{"c", "d"}), open.Intersect(closed));
  EXPECT_TRUE(closed.Intersect({"d", ""}).empty());
}

}  // namespace
}  // namespace rutile
