#include "env/posix/text_lines.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <cstdio>
#include <string>
#include <string_view>
#include <vector>

#include "env/posix/read_file.h"

namespace rutile::posix {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using LoneCr = TextLines::LoneCr;

class TextLinesTest : public ::testing::Test {
 protected:
  TextLinesTest() { ::close(::mkstemp(path_)); }
  ~TextLinesTest() override { ::unlink(path_); }

  std::string Save(std::string_view text) {
    std::FILE* file = std::fopen(path_, "wb");
    std::fwrite(text.data(), 1, text.size(), file);
    std::fclose(file);
    return path_;
  }
  // Returns the lines of `text`, followed by the error message if reading failed.
  std::vector<std::string> Lines(std::string_view text, LoneCr lone_cr = LoneCr::kIsAnError) {
    const auto lines = TextLines::Open(Save(text), lone_cr, 16 << 20);
    return ReadRemaining(*lines.value());
  }
  std::vector<std::string> ReadRemaining(TextLines& lines) {
    std::vector<std::string> found;
    while (true) {
      const auto line = lines.Next();
      if (!line.ok()) found.emplace_back(line.status().message());
      if (!line.ok() || !line.value()) return found;
      found.push_back(*line.value());
    }
  }
  // Serializes UTF-16 code units in the given byte order.
  static std::string Utf16(std::u16string_view text, bool is_little_endian) {
    std::string out;
    for (const char16_t c : text) {
      const char low = static_cast<char>(c & 0xFF);
      const char high = static_cast<char>(c >> 8);
      out += is_little_endian ? std::string{low, high} : std::string{high, low};
    }
    return out;
  }

  char path_[32] = "/tmp/text-lines-test-XXXXXX";
};

TEST_F(TextLinesTest, SupportsAllLineEndings) {
  const auto expected = ElementsAre("a 1", "", "b 2");
  for (const std::string_view text : {"a 1\n\nb 2\n", "a 1\n\nb 2", "a 1\r\n\r\nb 2\r\n",
                                      "a 1\r\n\r\nb 2", "a 1\r\rb 2\r", "a 1\r\rb 2",
                                      "\xEF\xBB\xBF"
                                      "a 1\r\n\r\nb 2\r\n"}) {
    EXPECT_THAT(Lines(text), expected) << text;
    EXPECT_THAT(Lines(text, LoneCr::kEndsLine), expected) << text;
  }
  EXPECT_THAT(Lines(""), ElementsAre());
  EXPECT_THAT(Lines("\xEF\xBB\xBF"), ElementsAre());
  EXPECT_THAT(Lines("a 1\r"), ElementsAre("a 1"));
}

TEST_F(TextLinesTest, Utf16NeedsAByteOrderMark) {
  for (const bool is_little_endian : {true, false}) {
    // U+4E0A contains an LF byte, and the last character is a surrogate pair.
    const std::string text =
        Utf16(u"\uFEFFgr\u00FC\u00DFe \u4E0A\r\nb \U0001F600", is_little_endian);
    EXPECT_THAT(Lines(text), ElementsAre("gr\u00FC\u00DFe \u4E0A", "b \U0001F600"));
    EXPECT_THAT(Lines(text.substr(0, text.size() - 1)), ElementsAre(HasSubstr("UTF-16")));
    EXPECT_THAT(Lines(text.substr(0, text.size() - 2)), ElementsAre(HasSubstr(":2: the text is")));
    const std::string unmarked = Utf16(u"key 1\nkey 2\n", is_little_endian);
    EXPECT_THAT(Lines(unmarked), ElementsAre(HasSubstr("without a byte-order mark")));
  }
  EXPECT_THAT(Lines(std::string("\xFF\xFE\0\0a\0\0\0", 8)), ElementsAre(HasSubstr("UTF-32")));
}

TEST_F(TextLinesTest, AmbiguousInputIsRejectedWithItsLineNumber) {
  EXPECT_THAT(Lines("a 1\nb 2\r\nc 3\n"),
              ElementsAre("a 1", HasSubstr(":2: the line ends with CR LF")));
  EXPECT_THAT(Lines("a 1\r\nb 2\nc 3\n"),
              ElementsAre("a 1", HasSubstr(":2: the line ends with LF")));
  EXPECT_THAT(Lines("a 1\nb 2\r\nc 3\r", LoneCr::kEndsLine), ElementsAre("a 1", "b 2", "c 3"));
  EXPECT_THAT(Lines("a 1\n\xEF\xBB\xBF"
                    "b 2\n"),
              ElementsAre("a 1", HasSubstr(":2: a byte-order mark")));
  // A CR within a line is ordinary data.
  EXPECT_THAT(Lines("a 1\r2\nb 2\n"), ElementsAre("a 1\r2", "b 2"));
}

TEST_F(TextLinesTest, ReadsAndRewindsLongFiles) {
  std::string text;
  std::vector<std::string> expected;
  for (int i = 0; i < 3000; ++i) {
    expected.push_back(std::to_string(i) + std::string(1000, 'x'));
    text += expected.back() + "\r\n";
  }
  const auto lines = TextLines::Open(Save(text), LoneCr::kIsAnError, 16 << 20);
  EXPECT_EQ(ReadRemaining(*lines.value()), expected);
  ASSERT_TRUE(lines.value()->Rewind());
  EXPECT_EQ(ReadRemaining(*lines.value()), expected);
}

TEST_F(TextLinesTest, FilesThatCannotBeRead) {
  EXPECT_FALSE(TextLines::Open("/no/such/file", LoneCr::kEndsLine, 16 << 20).ok());
  const auto directory = TextLines::Open("/tmp", LoneCr::kEndsLine, 16 << 20);
  EXPECT_THAT(ReadRemaining(*directory.value()),
              ElementsAre(HasSubstr("/tmp: the file cannot be read: Is a directory")));
}

TEST_F(TextLinesTest, ReadTextNormalizesTheWholeFile) {
  EXPECT_EQ(ReadText(Save("\xEF\xBB\xBFname = 1\r\n\r\ndata = 2")).value(),
            "name = 1\n\ndata = 2\n");
}

}  // namespace
}  // namespace rutile::posix
