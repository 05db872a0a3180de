#include "base/hex.h"

#include <gtest/gtest.h>

namespace rutile {
namespace {

TEST(Hex, EveryByteRoundTripsInBothCases) {
  std::string all;
  for (int c = 0; c < 256; ++c) all.push_back(static_cast<char>(c));
  EXPECT_EQ(FromHex(ToHex(all)), all);
  EXPECT_EQ(FromHex(ToUpperHex(all)), all);
  EXPECT_EQ(ToHex("\x0a\xf1"), "0af1");
  EXPECT_EQ(ToUpperHex("\x0a\xf1"), "0AF1");
}

TEST(Hex, OnlyPairsOfDigitsDecode) {
  EXPECT_EQ(FromHex(""), "");
  for (const char* text : {"a", "abc", "ag", "ga", "-1", "+1", " 1", "0x"}) {
    EXPECT_EQ(FromHex(text), std::nullopt) << text;
  }
  EXPECT_EQ(FirstHexByte("41z"), 'A');
}

TEST(Hex, EscapingKeepsOnlyPrintableAscii) {
  EXPECT_EQ(EscapeBytes(" a~\\\n\x7f\xff"), R"( a~\x5c\x0a\x7f\xff)");
}

}  // namespace
}  // namespace rutile
