#include "base/printable.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "base/random.h"

namespace rutile {
namespace {

TEST(Printable, KeepsValidText) {
  for (const char* text : {"", "eu-west 1a", "zürich", "東京", "\xF0\x9F\x8C\x8D", "a\\b"}) {
    EXPECT_EQ(Printable(text), text);
    EXPECT_TRUE(CheckPrintable("--zone", text).ok()) << text;
  }
}

TEST(Printable, EscapesControlCharactersAndInvalidSequences) {
  EXPECT_EQ(Printable("z\xFCrich"), "z\\xfcrich");
  EXPECT_EQ(Printable(std::string("a\n\0\x7F", 4)), "a\\x0a\\x00\\x7f");
  EXPECT_EQ(Printable("\xC2\x9B"), "\\xc2\\x9b");                    // A C1 control character.
  EXPECT_EQ(Printable("\xE0\x80\xAF"), "\\xe0\\x80\\xaf");           // An overlong encoding.
  EXPECT_EQ(Printable("\xED\xA0\x80"), "\\xed\\xa0\\x80");           // A surrogate.
  EXPECT_EQ(Printable("\xF4\x90\x80\x80"), "\\xf4\\x90\\x80\\x80");  // Above U+10FFFF.
  EXPECT_EQ(Printable("\xE6\x9D"), "\\xe6\\x9d");                    // An incomplete character.
}

TEST(Printable, TruncatesAtACharacterBoundary) {
  EXPECT_EQ(Printable("東京都", 9), "東京都");
  EXPECT_EQ(Printable("東京都", 8), "東...");
}

TEST(Printable, TheCheckSaysWhatIsWrong) {
  EXPECT_THAT(CheckPrintable("--zone", "z\xFCrich").ToString(),
              ::testing::HasSubstr("--zone 'z\\xfcrich' must be valid UTF-8"));
  EXPECT_THAT(CheckPrintable("--name", std::string(256, 'n')).ToString(),
              ::testing::HasSubstr("has 256 bytes; the limit is 255"));
}

TEST(Printable, EveryResultPassesTheCheck) {
  SeededRandom random(1);
  for (int i = 0; i < 2000; ++i) {
    std::string bytes(random.Below(12), '\0');
    for (char& byte : bytes) byte = static_cast<char>(random.Below(256));
    EXPECT_TRUE(CheckPrintable("text", Printable(bytes, 20), 20).ok()) << i;
  }
}

}  // namespace
}  // namespace rutile
