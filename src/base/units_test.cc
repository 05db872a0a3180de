#include "base/units.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <utility>

namespace rutile {
namespace {

TEST(Units, SizesArePowersOf1024InEverySpelling) {
  for (const char* text :
       {"256MiB", "256MB", "256M", "256mb", "256 MiB", "0.25GiB", "262144KB", "268435456B"}) {
    EXPECT_EQ(ParseSize(text).value(), 256U << 20) << text;
  }
  EXPECT_EQ(ParseSize("1.5GiB").value(), 3U << 29);
  EXPECT_EQ(ParseSize("0KiB").value(), 0U);
}

TEST(Units, DurationsAddUpTheirTerms) {
  EXPECT_EQ(ParseDuration("500ms").value(), Milliseconds(500));
  EXPECT_EQ(ParseDuration("1h30m").value(), Seconds(5400));
  EXPECT_EQ(ParseDuration("1.5h").value(), Seconds(5400));
  EXPECT_EQ(ParseDuration("7d").value(), Seconds(604'800));
  EXPECT_EQ(ParseDuration("1m1s1ms1us").value(), Microseconds(61'001'001));
}

TEST(Units, AnInvalidSizeIsRejectedWithTheReason) {
  for (const auto& [text, reason] :
       {std::pair("", "does not start with a number"), std::pair("MiB", "start with a number"),
        std::pair("256", "a unit is missing"), std::pair("-1MiB", "negative"),
        std::pair("5m", "'m' is a unit of duration"), std::pair("5BB", "'BB' is not a unit"),
        std::pair("0.1KiB", "not a whole number of bytes"), std::pair("16384PiB", "too large"),
        std::pair("18446744073709551616B", "too large"), std::pair("1.2.3K", "expected a number"),
        std::pair(".K", "expected a number"), std::pair("1GiB1MiB", "continues after the unit"),
        std::pair("0.000000000000000000001PiB", "too many digits")}) {
    const Status status = ParseSize(text).status();
    EXPECT_EQ(status.code(), Code::kInvalidArgument) << text;
    EXPECT_THAT(std::string(status.message()), ::testing::HasSubstr(reason));
  }
}

TEST(Units, AnInvalidDurationIsRejectedWithTheReason) {
  for (const auto& [text, reason] :
       {std::pair("1h30", "a unit is missing"), std::pair("-5s", "negative"),
        std::pair("5MiB", "'MiB' is a unit of size"), std::pair("2w", "'w' is not a unit"),
        std::pair("30m1h", "largest to the smallest"), std::pair("1s1s", "largest to the smallest"),
        std::pair("0.5ns", "not a whole number"), std::pair("106752d", "too large")}) {
    const Status status = ParseDuration(text).status();
    EXPECT_EQ(status.code(), Code::kInvalidArgument) << text;
    EXPECT_THAT(std::string(status.message()), ::testing::HasSubstr(reason));
  }
}

TEST(Units, FormattingIsExact) {
  for (const char* text : {"0B", "1023B", "1KiB", "1536MiB", "1PiB", "18446744073709551615B"}) {
    EXPECT_EQ(FormatSize(ParseSize(text).value()), text);
  }
  for (const char* text : {"0s", "1ns", "1s500ms", "10m", "1h30m", "3650d"}) {
    EXPECT_EQ(FormatDuration(ParseDuration(text).value()), text);
  }
  EXPECT_EQ(ParseDuration(FormatDuration(Duration::max())).value(), Duration::max());
  EXPECT_EQ(FormatDuration(Seconds(-90)), "-1m30s");
}

}  // namespace
}  // namespace rutile
