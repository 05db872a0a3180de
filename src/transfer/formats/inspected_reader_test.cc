#include "transfer/formats/inspected_reader.h"

#include <fmt/core.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdint>
#include <cstdlib>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/hex.h"
#include "base/random.h"
#include "crypto/digest.h"
#include "transfer/formats/pair_csv.h"
#include "transfer/formats/pair_json.h"
#include "transfer/formats/testing/read_input.h"

namespace rutile::cmd {
namespace {

using testing::HasSubstr;
using Syntax = PairLayout::Syntax;

// Returns `count` lines. In `line`, {0} is a key, {1} a value and {2} the line's number. {3} and
// {4} are the key and value in hexadecimal, and {5} and {6} in base64.
std::string Rows(std::string_view line, int count) {
  std::string text;
  for (int i = 1; i <= count; ++i) {
    const std::string key = fmt::format("item/{}", i);
    const std::string value = fmt::format("price {}", i);
    text += fmt::format(fmt::runtime(line), key, value, i, ToHex(key), ToHex(value),
                        crypto::ToBase64(key), crypto::ToBase64(value)) +
            "\n";
  }
  return text;
}

struct Misreading {
  const char* line = "";
  const char* says = "";
  const char* header = "";
  const char* footer = "";
  PairLayout layout = {};
};

TEST(InspectedReader, DumpsOfOtherProgramsDrawAWarningOrARefusal) {
  const PairLayout csv{.syntax = Syntax::kCsv};
  const std::vector<Misreading> inputs = {
      // The key is a word of the syntax.
      {"HSET {0} price {2}", "mostly repeat"},
      {"INSERT INTO t VALUES ('{0}','{1}');", "mostly repeat", "-- Dump of t\n"},
      {"| {0} | {1} |", "mostly repeat", "", "2 rows in set\n"},
      {"Key {0}\n{2} bytes", "mostly repeat", "Key item/0\n"},
      {"\"Key\" : \"{0}\"\n\"Value\" : \"{1}\"", "mostly repeat"},
      {"shop,{2}", "mostly repeat", "key,value\n", "", csv},
      // A separator or a label stays in the key or the value.
      {"{0} ==> {1}", "begin with '==> '", "", "Keys in range: 50\n"},
      {"{0} : {1}", "begin with ': '"},
      {"{0} -> {1}", "begin with '-> '", "", "", {.format = TextFormat::kEscaped}},
      {"{0}\t=>\t{1}", "begin with '=>\\x09'"},
      {"{0} | {1}", "begin with '| '"},
      {"{0} (string) {1}", "begin with '(string) '"},
      {"{0} VALUE {1}", "begin with 'VALUE '"},
      {"key:{0} value:{1}", "begin with 'value:'"},
      {"key={0}\tvalue={1}", "begin with 'value='"},
      {"17000.{2} [0 127.0.0.1:5] \"set\" \"{0}\"", "begin with '[0 '"},
      {"{0}     {1}", "the values begin with"},
      {"{0}, {1}", "begin with ' '", "key,value\n", "", csv},
      {"{0}={1}", "delimiter"},
      {"{0}: {1}", "colon", "", "and 5 more\n"},
      {"{2}) {0}", "follows a number"},
      {"{2}\tkey: {0}, value: {1}", "begin with 'key: '"},
      {"{0} data={1}", "begin with 'data='"},
      {"\x1b[32m{0}\x1b[0m {1}", "color codes"},
      {"`{0}' is `{1}'", "quotes"},
      {"dXNlcjoxMQ\tYWxpY2U{2}", "base64"},
      {"<{0}> <{2}>", "brackets"},
      {"\"{0} {2}\" {2}", "within quotes"},
      {"{2}\t{0}\t{1}", "further column"},
      // The fields are quoted or encoded.
      {"\"{0}\"\t\"{1}\"", "quotes"},
      {"b'{0}' b'{1}'", "quotes"},
      {"'{0}' seq:{2}, type:1 => {1}", "quotes"},
      {"{0}\tx'{4}'", "quotes"},
      {"{2}) \"{0}\"", "quotes"},
      {"{0}\t\"a \"\"{2}\"\"\"", "--csv"},
      {"{3}\t{4}", "--format hex"},
      {"0x{3} 0x{4}", "--format hex"},
      {"{5}\t{6}", "base64"},
      {"{0}\t{6}", "base64"},
      {R"({{"key":"{5}","value":"{6}"}})", "base64", "", "", {.syntax = Syntax::kJson}},
      {"{0}\ta\\x0ab", "--format escaped"},
      {"t\\200\\000{2}\t{1}", "octal"},
      {"{0}\tZ\xfcrich", "UTF-8"},
      // A line is unlike the others.
      {"{0}\t{1}", "looks like a header", "k\tv\n"},
      {"{2}\tapple", "pair 1 (key 'id', value 'name')", "id\tname\n"},
      {"{0}\t{1}", "lacks the tab", "", "(50 rows)\n"},
      {"{0}\t{1}", "lacks the tab", "Warning: a password was given\n"},
      {"{0} {1}", "(key 'Total', value 'keys: 50')", "", "Total keys: 50\n"},
      {"{0} {1}", "pair 1 ", "Dump of shop\n", "Dump completed\n"},
      {"{0} {1}", "comment", "# shop\n"},
      {"{0},{2}", "(key 'Total', value '9')", "key,value\n", "Total,9\n", csv},
  };
  for (const Misreading& input : inputs) {
    for (const int count : {3, 50}) {
      const std::string text = input.header + Rows(input.line, count) + input.footer;
      const InputOutcome read = ReadInput(text, input.layout);
      EXPECT_THAT(read.error + read.warnings, HasSubstr(input.says)) << count << " " << input.line;
    }
  }
}

TEST(InspectedReader, AnOddLineIsFoundFarIntoTheInput) {
  const std::string rows = Rows("{0} {1}", 20'000);
  EXPECT_THAT(ReadInput(Rows("{0} {2}", 20) + "item/1-20 were exported\n").warnings,
              HasSubstr("pair 21 "));
  EXPECT_THAT(ReadInput(rows + "Done in 5 s\n").warnings, HasSubstr("pair 20001 (key 'Done'"));
  EXPECT_THAT(ReadInput(rows + "Error: connection lost\nitem/0 x\n").warnings,
              HasSubstr("pair 20001 (key 'Error:'"));
}

TEST(InspectedReader, OrdinaryFilesDrawNoWarning) {
  for (const char* line :
       {"{0}\t{1}", "{0} {1}", "{2} {2}", "{0} v", R"({0} {{"type": "item", "id": {2}}})",
        "{0}\t{{ \"id\": {2} }}", "{0} [1, {2}]", "{0} https://example.com/{2}", "{0}\t\"json\"",
        "{0} 2024-01-01 12:00:{2}", "{0}\tname=ada age={2}", "{{user}}:{2} x", "{0}\tC:\\dir\\x64",
        "{0} /usr/lib/{2}", "{0} -{2}", "{0} <p>{2}</p>", "{0} user:{2}", "user000{2} name000{2}",
        "größe{2} 上海"}) {
    for (const int count : {1, 3, 50}) {
      const InputOutcome read = ReadInput(Rows(line, count));
      EXPECT_EQ(read.error + read.warnings, "") << count << " " << line;
    }
  }
  for (const char* text : {"", "alice\t90\nbob\t110\ncarol\t75\n", "10\t20\n", "a 1\nb 2\na 3\n",
                           "host db1\nport 5432\nuser ada\ntimeout 30s\nmode fast\n"}) {
    EXPECT_EQ(ReadInput(text).warnings, "") << text;
  }
}

TEST(InspectedReader, TheSummaryHasTheFirstPairAndTheRepeatedKeys) {
  EXPECT_EQ(ReadInput("a \x1b[2J one\nb 2\na 3\na 4\nc 5\n").summary,
            "first pair: key 'a', value '\\x1b[2J one'\nrepeated keys: 1 of 3\n");
  EXPECT_LT(ReadInput("k " + std::string(100'000, 'v')).summary.size(), 200U);
}

TEST(InspectedReader, ALogIsReadWithAWarningThatLinesSuppresses) {
  const std::string log = Rows("sensor {2}", 50);
  EXPECT_EQ(ReadInput(log).pairs.size(), 50U);
  EXPECT_THAT(ReadInput(log).warnings, HasSubstr("50 pairs have 1 distinct key,"));
  EXPECT_EQ(ReadInput(log, {.is_literal = true}).warnings, "");
}

// Returns a key or a value. In `shape`, {0} is a number, {1} a word and {2} a digest.
std::string RandomField(Random& random, std::string_view shape, std::uint64_t variety) {
  SeededRandom field(random.Below(variety));
  std::string word;
  for (std::uint64_t size = 4 + field.Below(6); size > 0; --size) {
    word.push_back(static_cast<char>('a' + field.Below(26)));
  }
  const std::uint64_t number = field.Next();
  return fmt::format(fmt::runtime(shape), number % 100'000, word, fmt::format("{:016x}", number));
}

TEST(InspectedReader, LegitimateRandomFilesAreReadUnchanged) {
  const std::vector<std::string_view> key_shapes = {
      "user/{0}", "{1}", "{0}", "{2}", "app:{1}:{0}", "/{1}/{0}.txt", "{1}@example.com", "Ü-{0}"};
  const std::vector<std::string_view> value_shapes = {
      "{0}",          "{1} {1}, {0}", R"({{"id": {0}, "name": "{1}"}})", "[{0}, {0}]",
      "{2}",          "value {0}",    "https://example.com/{1}?id={0}",  "INFO {1}: took {0} ms",
      "{1}={0}; a=b", "\"{1}\"",      "key: \"{1}\", value: \"{0}\"",    "h'{2}'"};
  const char* const scale = std::getenv("RUTILE_TEST_SCALE");
  const std::uint64_t seeds = 300 * (scale == nullptr ? 1 : std::strtoull(scale, nullptr, 10));
  for (std::uint64_t seed = 1; seed <= seeds; ++seed) {
    SCOPED_TRACE(fmt::format("seed {}", seed));
    SeededRandom random(seed);
    const PairLayout layout{.syntax = static_cast<Syntax>(random.Below(3))};
    const char* const separator = random.OneIn(2) ? "\t" : " ";
    const std::uint64_t keys = random.OneIn(3) ? 1 + random.Below(5) : UINT64_MAX;
    const std::uint64_t stray_odds = 1 + random.Below(100);
    const std::uint64_t usual = random.Next();
    const auto pick = [&](const std::vector<std::string_view>& shapes, std::uint64_t choice) {
      return shapes[(random.OneIn(stray_odds) ? random.Next() : choice) % shapes.size()];
    };
    std::string text = layout.syntax == Syntax::kCsv ? FormatCsvHeader(layout) + "\n" : "";
    std::vector<std::pair<std::string, std::string>> pairs(1 + random.Below(1U << random.Below(9)));
    for (auto& [key, value] : pairs) {
      key = RandomField(random, pick(key_shapes, usual), keys);
      value = RandomField(random, pick(value_shapes, usual >> 32), UINT64_MAX);
      text += layout.syntax == Syntax::kCsv    ? FormatPairCsv(layout, {{key, value}})
              : layout.syntax == Syntax::kJson ? FormatPairJson(layout, {{key, value}})
                                               : fmt::format("{}{}{}", key, separator, value);
      text += "\n";
    }
    const InputOutcome read = ReadInput(text, layout);
    ASSERT_EQ(read.error, "") << text;
    ASSERT_EQ(read.pairs, pairs);
  }
}

}  // namespace
}  // namespace rutile::cmd
