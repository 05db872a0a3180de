#include "base/text.h"

#include <gtest/gtest.h>

#include <cstdint>

namespace rutile {
namespace {

TEST(Text, AnIntegerIsAllOfTheTextAndFitsItsType) {
  EXPECT_EQ(ParseInteger<std::uint8_t>("0255"), 255);
  EXPECT_EQ(ParseInteger<int>("-7"), -7);
  for (const char* text : {"", "256", "-1", "+1", " 1", "1 ", "0x1"}) {
    EXPECT_EQ(ParseInteger<std::uint8_t>(text), std::nullopt) << text;
  }
}

TEST(Text, EmptyFieldsAreKeptAndTheLastNeedsNoSeparator) {
  std::string_view text = "a,,b";
  for (const char* field : {"a", "", "b"}) EXPECT_EQ(TakeField(&text, ','), field);
  EXPECT_EQ(text, "");
}

}  // namespace
}  // namespace rutile
