#include "transfer/formats/pair_lines.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <cstdio>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace rutile::cmd {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::Pair;
using Pairs = std::vector<std::pair<std::string, std::string>>;

// Returns the pairs in `text`. A parse error ends the list with a pair whose key is the error
// message and whose value is empty.
Pairs Read(std::string_view text, TextFormat format) {
  char path[] = "/tmp/pair-lines-test-XXXXXX";
  const int fd = ::mkstemp(path);
  EXPECT_EQ(::write(fd, text.data(), text.size()), static_cast<ssize_t>(text.size()));
  ::close(fd);
  const auto lines = PairLines::Open(path, {.format = format});
  ::unlink(path);
  Pairs pairs;
  while (true) {
    const auto pair = lines.value()->Next();
    if (!pair.ok()) pairs.emplace_back(pair.status().message(), "");
    if (!pair.ok() || !pair.value()) return pairs;
    pairs.push_back(pair.value()->pair);
  }
}

std::string Line(const Pairs::value_type& pair, TextFormat format) {
  return FormatBytes(format, pair.first) + "\t" + FormatBytes(format, pair.second) + "\n";
}

TEST(PairLines, ArbitraryBytesRoundTrip) {
  std::string all;
  for (int c = 0; c < 256; ++c) all.push_back(static_cast<char>(c));
  Pairs pairs = {{"", ""}, {"", "v"}, {"k", ""}, {all, all}, {"\xEF\xBB\xBF", "\r"}, {"\r", ""}};
  for (const char c : all) pairs.push_back({{c}, {c}});
  for (const char c : all) pairs.push_back({{c, 'k', c}, {c, 'v', c}});
  for (const TextFormat format : {TextFormat::kHex, TextFormat::kEscaped}) {
    std::string text;
    for (const auto& pair : pairs) {
      text += Line(pair, format);
      // The pair must also round-trip as the first and only line.
      EXPECT_EQ(Read(Line(pair, format), format), Pairs{pair});
    }
    EXPECT_EQ(Read(text, format), pairs);
  }
  // In text format, every pair that IsExactAsText() accepts must round-trip.
  for (const auto& pair : pairs) {
    const bool round_trips = Read("a\tb\n" + Line(pair, TextFormat::kText), TextFormat::kText) ==
                             Pairs{{"a", "b"}, pair};
    const bool round_trips_as_first_line =
        Read(Line(pair, TextFormat::kText), TextFormat::kText) == Pairs{pair};
    if (IsExactAsText(pair.first, pair.second)) {
      EXPECT_TRUE(round_trips && round_trips_as_first_line) << Line(pair, TextFormat::kEscaped);
    }
  }
  EXPECT_TRUE(IsExactAsText("k\xC3\xBC", "some words\tand a tab"));
  EXPECT_FALSE(IsExactAsText("two words", "v"));
}

TEST(PairLines, KeysEndAtTheTabOrTheFirstSpace) {
  EXPECT_THAT(Read("k some words\nl\tsome words\nm\n", TextFormat::kText),
              ElementsAre(Pair("k", "some words"), Pair("l", "some words"),
                          Pair(HasSubstr(":3: expected a key"), "")));
  EXPECT_THAT(Read("two words\tv\n", TextFormat::kText),
              ElementsAre(Pair(HasSubstr("which of them ends the key"), "")));
  EXPECT_THAT(Read("two words\tv\nk some words\n", TextFormat::kEscaped),
              ElementsAre(Pair("two words", "v"), Pair("k", "some words")));
}

TEST(PairLines, SkipsBlankLines) {
  for (const TextFormat format : {TextFormat::kText, TextFormat::kEscaped}) {
    EXPECT_THAT(Read("\na b\n\n  \nc d\n\n", format), ElementsAre(Pair("a", "b"), Pair("c", "d")));
  }
  EXPECT_THAT(Read("a b\n \t \n\t\n", TextFormat::kText), ElementsAre(Pair("a", "b")));
  EXPECT_THAT(Read("a b\n \t \n\t\n", TextFormat::kEscaped),
              ElementsAre(Pair("a", "b"), Pair(" ", " "), Pair("", "")));
  EXPECT_THAT(Read(" a b\n", TextFormat::kText),
              ElementsAre(Pair(HasSubstr("begins with a space"), "")));
}

TEST(PairLines, TtlColumnFollowsTheValue) {
  char path[] = "/tmp/pair-lines-test-XXXXXX";
  ::close(::mkstemp(path));
  std::FILE* file = std::fopen(path, "w");
  std::fputs("a\tb c\t5\na\t\t0\na\tb\n", file);
  std::fclose(file);
  const auto lines = PairLines::Open(path, {.format = TextFormat::kEscaped, .has_ttl = true});
  ::unlink(path);
  const PairWithTtl first = *lines.value()->Next().value();
  EXPECT_THAT(first.pair, Pair("a", "b c"));
  EXPECT_EQ(first.ttl_seconds, 5u);
  const PairWithTtl second = *lines.value()->Next().value();
  EXPECT_THAT(second.pair, Pair("a", ""));
  EXPECT_EQ(second.ttl_seconds, 0u);
  EXPECT_THAT(std::string(lines.value()->Next().status().message()),
              HasSubstr(":3: expected a tab and a number"));
  EXPECT_FALSE(PairLines::Open(path, {.format = TextFormat::kText, .has_ttl = true}).ok());
}

TEST(PairLines, OtherFormatsAreRefusedByName) {
  const Pairs inputs = {{"key,value\na,b\n", "--csv"},
                        {"key, value\nuser/1, apple\n", "--csv"},
                        {"a;b c\nd;e\n", "--no-header"},
                        {"\"a b\",\"c d\"\n", "--no-header"},
                        {"key\tvalue\r\nk\t\"a \"\"b\"\"\"\r\n", "--csv"},
                        {"Key\tValue\t\t\r\nk\tv\t\t\r\n", "--csv"},
                        {"key\tvalue\tttl\nk\tv\t600\n", "--csv"},
                        {"Export\t\nvalue\tkey\nv\tk\n", "--csv"},
                        {"{\"key\": \"a\", \"value\": \"b\"}\n", "--json"},
                        {"[\n  {\"key\": \"a\"}\n]\n", "--json"},
                        {"<?xml version=\"1.0\"?>\n", "XML"},
                        {"| a | b |\n", "Markdown"},
                        {"a: 1\nb: 2\n", "YAML"},
                        {"a = 1\nb = 2\n", "TOML"},
                        {"put a 1\nput b 2\n", "rutile txn"},
                        {"\x1f\x8b\x08 x", "gzip"},
                        {"PK\x03\x04 x", "XLSX"},
                        {"\x28\xb5\x2f\xfd x", "Zstandard"}};
  for (const auto& [text, name] : inputs) {
    EXPECT_THAT(Read(text, TextFormat::kText).back(), Pair(HasSubstr(name), "")) << text;
  }
}

TEST(PairLines, PairsThatResembleOtherFormatsAreRead) {
  for (const std::string first :
       {"a,b\tone, two", "key value", "{user}:1 x", "k {\"key\": 1}", "{\"id\":1}\t{}",
        "columns\tkey,value", "columns id,key,value", "a\tb\nkey\tvalue", "put a b", "a: b"}) {
    EXPECT_THAT(Read(first + "\nz v\n", TextFormat::kText).back(), Pair("z", "v")) << first;
  }
  EXPECT_THAT(Read("key\tvalue\n", TextFormat::kText), ElementsAre(Pair("key", "value")));
}

TEST(PairLines, ErrorsNameTheirLine) {
  EXPECT_THAT(Read("61 62\n6 62\n", TextFormat::kHex),
              ElementsAre(Pair("a", "b"), Pair(HasSubstr(":2: '6' at character 1"), "")));
  const std::string text = "k " + std::string(1000, 'a') + "\\q" + std::string(1000, 'b');
  const Pairs found = Read(text, TextFormat::kEscaped);
  EXPECT_THAT(found, ElementsAre(Pair(HasSubstr("a\\qb"), "")));
  EXPECT_LT(found[0].first.size(), 200u);
}

}  // namespace
}  // namespace rutile::cmd
