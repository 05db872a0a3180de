#include "cop/types/date_time.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "cop/types/time_zone.h"

namespace rutile::cop {
namespace {

std::string FormatCivil(const Civil& civil, int fsp = 0) {
  return DateTime(civil, SqlType::kDateTime, fsp).ToString();
}

TEST(Dates, MatchThePackedAndChunkLayouts) {
  const DateTime time({2010, 10, 10, 10, 11, 11, 0}, SqlType::kDateTime, 0);
  EXPECT_EQ(time.Pack(), ((std::uint64_t{2010 * 13 + 10} << 5 | 10) << 17 | 10 << 12 | 11 << 6 | 11)
                             << 24);
  EXPECT_EQ(time.bits(), 0x1f6a'94a2'cb00'0000U);
  EXPECT_EQ(DateTime::Unpack(time.Pack(), SqlType::kDate, 0).ToString(), "2010-10-10");
  EXPECT_EQ(DateTime::Unpack(time.Pack(), SqlType::kTimestamp, 2).ToNumber().ToString(),
            "20101010101111.00");
  EXPECT_EQ(DurationToString(-Seconds(std::int64_t{838} * 3600) - Milliseconds(500), 1),
            "-838:00:00.5");
}

TEST(TimeZones, FollowDaylightSavingTime) {
  const TimeZone berlin = TimeZone::Load("Europe/Berlin", 0).value();
  EXPECT_EQ(FormatCivil(berlin.FromUtc({2026, 3, 29, 0, 59, 59, 0})), "2026-03-29 01:59:59");
  EXPECT_EQ(FormatCivil(berlin.FromUtc({2026, 3, 29, 1, 0, 0, 0})), "2026-03-29 03:00:00");
  EXPECT_EQ(FormatCivil(berlin.ToUtc({2026, 7, 1, 1, 0, 0, 0})), "2026-06-30 23:00:00");
  EXPECT_EQ(FormatCivil(berlin.FromUtc({})), "0000-00-00 00:00:00");
  EXPECT_EQ(FormatCivil(TimeZone::Load("", -1800).value().FromUtc({2026, 1, 1, 0, 0, 0, 0})),
            "2025-12-31 23:30:00");
}

TEST(TimeZones, AreLookedUpByALimitedNumberOfNames) {
  ZoneNameLimit limit(2);
  for (const char* name : {"a", "a", "b", "a"}) EXPECT_TRUE(limit.Admit(name));
  EXPECT_FALSE(limit.Admit("c"));
  EXPECT_TRUE(limit.Admit("b"));
}

TEST(TimeZones, AcceptNamesButNotPaths) {
  EXPECT_THAT(std::string(TimeZone::Load("Moon/Tranquility", 0).status().message()),
              ::testing::HasSubstr("Moon/Tranquility"));
  for (const char* name : {"/usr/share/zoneinfo/UTC", "../zoneinfo/UTC", "file:UTC", "Etc//UTC"}) {
    EXPECT_EQ(TimeZone::Load(name, 0).status().code(), Code::kInvalidArgument) << name;
  }
}

}  // namespace
}  // namespace rutile::cop
