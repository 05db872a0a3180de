#include "transfer/copy/expiry.h"

#include <gtest/gtest.h>

#include <cstdint>

namespace rutile::copy {
namespace {

Instant AtSecond(std::int64_t second) { return Instant() + Seconds(second); }
Ttl TtlReadAt(std::int64_t second, std::uint64_t seconds) {
  return {seconds, AtSecond(second), AtSecond(second)};
}

TEST(Expiry, TtlsThatWereReadAtDifferentTimesCanBeEqual) {
  EXPECT_TRUE(HaveSameExpiry(TtlReadAt(0, 100), TtlReadAt(60, 40)));
  EXPECT_TRUE(HaveSameExpiry(TtlReadAt(0, 100), TtlReadAt(60, 44)));
  EXPECT_FALSE(HaveSameExpiry(TtlReadAt(0, 100), TtlReadAt(60, 45)));
  EXPECT_FALSE(HaveSameExpiry(TtlReadAt(60, 100), TtlReadAt(0, 100)));
}

TEST(Expiry, ASlowResponseIsNoDifference) {
  EXPECT_TRUE(HaveSameExpiry({100, AtSecond(0), AtSecond(20)}, TtlReadAt(0, 115)));
}

TEST(Expiry, NoTtlEqualsOnlyNoTtl) {
  EXPECT_TRUE(HaveSameExpiry(TtlReadAt(0, 0), TtlReadAt(60, 0)));
  EXPECT_FALSE(HaveSameExpiry(TtlReadAt(0, 0), TtlReadAt(0, 1)));
  EXPECT_FALSE(IsExpiring(TtlReadAt(0, 0), AtSecond(1000)));
}

TEST(Expiry, TheLongestTtlDoesNotOverflow) {
  EXPECT_TRUE(HaveSameExpiry(TtlReadAt(0, UINT64_MAX), TtlReadAt(60, UINT64_MAX - 60)));
  EXPECT_FALSE(HaveSameExpiry(TtlReadAt(0, UINT64_MAX), TtlReadAt(0, 60)));
  EXPECT_FALSE(IsExpiring(TtlReadAt(0, UINT64_MAX), AtSecond(1000)));
}

TEST(Expiry, AKeyIsExpiringOnlyNearItsEnd) {
  EXPECT_FALSE(IsExpiring(TtlReadAt(0, 100), AtSecond(90)));
  EXPECT_TRUE(IsExpiring(TtlReadAt(0, 100), AtSecond(97)));
}

TEST(Expiry, AWrittenTtlShrinksButNeverBecomesZero) {
  EXPECT_EQ(RemainingSeconds(TtlReadAt(0, 100), AtSecond(30)), 70u);
  EXPECT_EQ(RemainingSeconds(TtlReadAt(0, 100), AtSecond(100)), 1u);
  EXPECT_EQ(RemainingSeconds(TtlReadAt(0, 0), AtSecond(100)), 0u);
}

}  // namespace
}  // namespace rutile::copy
