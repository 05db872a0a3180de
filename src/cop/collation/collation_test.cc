#include "cop/collation/collation.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <zlib.h>

#include <array>
#include <fstream>
#include <sstream>
#include <string>
#include <vector>

#include "cop/collation/gb18030.h"
#include "crypto/digest.h"
#include "testing/source_path.h"

namespace rutile::cop {
namespace {

constexpr std::array kAllCollationIds = {-28, -33,  -45,  -46,  -47,  -63,  -65, -83,
                                         -87, -192, -224, -248, -249, -255, -309};

bool IsSurrogate(std::uint32_t code_point) { return code_point >= 0xD800 && code_point < 0xE000; }

std::string Utf8Of(std::uint32_t code_point) {
  std::array<char, kMaxCharacterBytes> bytes = {};
  return {bytes.data(), WriteCharacter(code_point, bytes.data())};
}

std::string SortKeyOf(const Collation& collation, std::string_view text) {
  std::string key;
  collation.AppendSortKey(text, &key);
  return key;
}

// Computes what tests/tidb/collation_digests.py has asked TiDB for.
std::string ResultForBlock(std::string_view function, const Collation& collation,
                           std::uint32_t start, std::uint32_t end) {
  const Charset charset = collation.charset();
  const bool is_upper = function == "upper";
  const bool is_lower = function == "lower";
  std::string text(5 * std::size_t{end - start}, '\0');
  char* out = text.data();
  for (std::uint32_t code_point = start; code_point < end; ++code_point) {
    if (IsSurrogate(code_point) || code_point == 0x2CEA1) continue;
    const bool is_missing = (charset == Charset::kAscii && code_point >= 0x80) ||
                            (charset == Charset::kGbk && !EncodeGb(charset, code_point));
    std::uint32_t character = is_missing ? '?' : code_point;
    if (is_upper) character = ToUpper(charset, character);
    if (is_lower) character = ToLower(charset, character);
    out = WriteCharacter(character, out);
    *out++ = '\t';
  }
  text.resize(static_cast<std::size_t>(out - text.data()));
  return is_upper || is_lower ? text : SortKeyOf(collation, text);
}

TEST(Collation, EveryCodePointHasTheWeightsAndTheCasesThatTidbGivesIt) {
  std::ifstream file(rutile::testing::SourcePath("src/cop/collation/testdata/digests.txt"));
  std::size_t checked = 0;
  for (std::string line; std::getline(file, line);) {
    if (line.starts_with('#')) continue;
    std::string function;
    std::string name;
    int id = 0;
    std::uint32_t start = 0;
    std::uint32_t end = 0;
    std::uint32_t digest = 0;
    std::istringstream fields(line);
    ASSERT_TRUE(fields >> function >> name >> id >> std::hex >> start >> end >> digest) << line;
    const Collation collation(-id);
    EXPECT_TRUE(collation.is_supported()) << line;
    EXPECT_EQ(collation.is_case_insensitive(), name.ends_with("_ci")) << line;
    EXPECT_TRUE(name.starts_with(CharsetName(collation.charset()))) << line;
    const std::string result = ResultForBlock(function, collation, start, end);
    EXPECT_EQ(::crc32_z(0, crypto::AsUnsigned(result), result.size()), digest) << line;
    checked += end - start;
  }
  constexpr std::size_t kCaseMappings = 6;
  EXPECT_EQ(checked, (kAllCollationIds.size() + kCaseMappings) * (kMaxCodePoint + 1));
}

TEST(Collation, NoSortKeyExceedsItsBound) {
  for (const int id : {-28, -45, -87, -224, -248, -249, -255}) {
    const Collation collation(id);
    EXPECT_LE(SortKeyOf(collation, "\xFF").size(), collation.MaxSortKeyBytes(1)) << id;
    // The bound of a character of four bytes has room for kMaxWeights or for its longest code.
    for (std::uint32_t code_point = 0; code_point <= 0x10000; ++code_point) {
      const std::string text = Utf8Of(code_point);
      ASSERT_LE(SortKeyOf(collation, text).size(), collation.MaxSortKeyBytes(text.size()))
          << id << " " << code_point;
    }
  }
}

TEST(Collation, StringsAreEqualAsKeysExactlyIfTheirSortKeysAre) {
  const std::vector<std::string> texts = {"",   " ",  "a",  "A ",   "á",     "a\x01",  "ab", "ß",
                                          "ss", "啊", "😀", "\xFF", "a\xFF", "a \xFF", "😁"};
  for (const int id : kAllCollationIds) {
    const Collation collation(id);
    for (const std::string& a : texts) {
      for (const std::string& b : texts) {
        EXPECT_EQ(std::is_eq(collation.CompareAsKeys(a, b)),
                  SortKeyOf(collation, a) == SortKeyOf(collation, b))
            << id << " " << a << " " << b;
      }
    }
  }
}

TEST(Collation, WithoutTheNewFrameworkEveryCollationComparesBytes) {
  const Collation legacy(28);
  EXPECT_TRUE(legacy.is_supported());
  EXPECT_EQ(legacy.charset(), Charset::kGbk);
  EXPECT_TRUE(std::is_lt(legacy.Compare("A", "a")));
  EXPECT_TRUE(std::is_lt(legacy.Compare("a", "a ")));
  EXPECT_TRUE(legacy.Matches("中", "_", '\\'));
}

TEST(Collation, AnUnknownIdIsRefused) {
  EXPECT_THAT(std::string(Collation(-8).CheckSupported().message()),
              ::testing::HasSubstr("comparing texts by collation 8"));
  EXPECT_FALSE(Collation(INT32_MIN).is_supported());
}

// Returns how many of the codes are valid, and checks that they are the codes of their characters.
int CountValidCodes(Charset charset, const std::vector<GbCode>& codes) {
  int valid = 0;
  for (const GbCode code : codes) {
    std::string bytes;
    for (std::size_t i = 0; i < code.size(); ++i) bytes.push_back(static_cast<char>(code.byte(i)));
    std::string_view rest = bytes;
    const std::optional<std::uint32_t> code_point = ConsumeGb(charset, &rest);
    if (!code_point) continue;
    ++valid;
    const bool only_decodes =
        charset == Charset::kGbk && (code.value == 0xA2E3 || code.value == 0xA3A0);
    if (only_decodes) continue;
    EXPECT_EQ(EncodeGb(charset, *code_point).value_or(GbCode()).value, code.value);
  }
  return valid;
}

TEST(Gb18030, DecodingInvertsEncoding) {
  std::vector<GbCode> short_codes;
  for (std::uint32_t code = 0x8000; code <= 0xFFFF; ++code) short_codes.push_back({code});
  EXPECT_EQ(CountValidCodes(Charset::kGbk, short_codes), 21873);
  EXPECT_EQ(CountValidCodes(Charset::kGb18030, short_codes), 126 * 190);

  std::vector<GbCode> all_codes;
  for (std::uint32_t code_point = 0; code_point <= 0x11000; ++code_point) {
    if (!IsSurrogate(code_point)) all_codes.push_back(*EncodeGb(Charset::kGb18030, code_point));
  }
  all_codes.push_back(*EncodeGb(Charset::kGb18030, kMaxCodePoint));
  EXPECT_EQ(CountValidCodes(Charset::kGb18030, all_codes), std::ssize(all_codes));
  // These follow the Basic Multilingual Plane, surround the others, or are malformed.
  EXPECT_EQ(CountValidCodes(Charset::kGb18030, {{0x8431A530},
                                                {0x8F39FE39},
                                                {0xE3329A36},
                                                {0x80308130},
                                                {0x8130FF30},
                                                {0x8130813A},
                                                {0x81}}),
            0);
}

}  // namespace
}  // namespace rutile::cop
