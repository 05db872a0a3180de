#include "cop/collation/gb18030.h"

#include <unicode/ucnv.h>
#include <unicode/utf16.h>

#include <algorithm>
#include <array>
#include <utility>
#include <vector>

#include "base/check.h"
#include "base/utf8.h"

namespace rutile::cop {
namespace {

constexpr std::uint32_t kFirstSupplementary = 0x10000;
// The position of the code of kFirstSupplementary among the four-byte codes. Later characters
// follow it in order.
constexpr std::uint32_t kSupplementaryPosition = 189000;
constexpr std::uint32_t kEuroSign = 0x20AC;

// Two characters that have exchanged their codes in the edition of 2005 or 2022.
struct Exchange {
  std::uint32_t private_use;  // It had the two-byte code before.
  std::uint32_t standard;
  std::uint32_t four_byte_code;
};

constexpr auto kExchanges = std::to_array<Exchange>({
    {0xE7C7, 0x1E3F, 0x8135F437}, {0xE78D, 0xFE10, 0x84318236}, {0xE78E, 0xFE12, 0x84318238},
    {0xE78F, 0xFE11, 0x84318237}, {0xE790, 0xFE13, 0x84318239}, {0xE791, 0xFE14, 0x84318330},
    {0xE792, 0xFE15, 0x84318331}, {0xE793, 0xFE16, 0x84318332}, {0xE794, 0xFE17, 0x84318333},
    {0xE795, 0xFE18, 0x84318334}, {0xE796, 0xFE19, 0x84318335}, {0xE81E, 0x9FB4, 0x82359037},
    {0xE826, 0x9FB5, 0x82359038}, {0xE82B, 0x9FB6, 0x82359039}, {0xE82C, 0x9FB7, 0x82359130},
    {0xE832, 0x9FB8, 0x82359131}, {0xE843, 0x9FB9, 0x82359132}, {0xE854, 0x9FBA, 0x82359133},
    {0xE864, 0x9FBB, 0x82359134},
});

GbCode CodeOfBytes(std::string_view bytes) {
  GbCode code;
  for (const char byte : bytes) code.value = code.value << 8 | static_cast<unsigned char>(byte);
  return code;
}

// A four-byte code is a number whose bytes are digits in these ranges.
struct GbDigit {
  std::uint32_t first;
  std::uint32_t count;
};
constexpr auto kGbDigits =
    std::to_array<GbDigit>({{0x81, 126}, {0x30, 10}, {0x81, 126}, {0x30, 10}});

// Returns the position of a four-byte code among all of them, or nullopt if it is malformed.
std::optional<std::uint32_t> PositionOfCode(GbCode code) {
  std::uint32_t position = 0;
  for (std::size_t i = 0; i < kGbDigits.size(); ++i) {
    const std::uint32_t digit = code.byte(i) - kGbDigits[i].first;
    if (digit >= kGbDigits[i].count) return std::nullopt;
    position = position * kGbDigits[i].count + digit;
  }
  return position;
}

GbCode CodeAtPosition(std::uint32_t position) {
  GbCode code;
  for (std::size_t i = kGbDigits.size(); i-- > 0; position /= kGbDigits[i].count) {
    code.value |= (kGbDigits[i].first + position % kGbDigits[i].count) << 8 * (3 - i);
  }
  return code;
}

// The mapping between the Basic Multilingual Plane and GB18030, which follows no rule.
struct GbMapping {
  std::vector<GbCode> codes = std::vector<GbCode>(kFirstSupplementary);  // By code point.
  // These hold the code point of each code, or zero: by the code's value, and by its position.
  std::vector<char16_t> of_two_bytes = std::vector<char16_t>(0x10000);
  std::vector<char16_t> of_four_bytes = std::vector<char16_t>(39420);
};

GbMapping BuildGbMapping() {
  GbMapping mapping;
  UErrorCode error = U_ZERO_ERROR;
  const icu::LocalUConverterPointer converter(ucnv_open("gb18030", &error));
  for (std::uint32_t code_point = 0x80; code_point < kFirstSupplementary; ++code_point) {
    if (U16_IS_SURROGATE(code_point)) continue;
    const auto unit = static_cast<UChar>(code_point);
    std::array<char, 2 * kMaxCharacterBytes> bytes = {};
    const int size =
        ucnv_fromUChars(converter.getAlias(), bytes.data(), bytes.size(), &unit, 1, &error);
    RUTILE_CHECK(U_SUCCESS(error));  // ICU's data is part of the program.
    mapping.codes[code_point] = CodeOfBytes({bytes.data(), static_cast<std::size_t>(size)});
  }
  // Depending on its version, ICU gives the two-byte code to either character, or to both.
  for (const auto& [private_use, standard, four_byte_code] : kExchanges) {
    const GbCode code = std::exchange(mapping.codes[private_use], GbCode{four_byte_code});
    if (code.size() == 2) mapping.codes[standard] = code;
  }
  for (std::uint32_t code_point = 0x80; code_point < kFirstSupplementary; ++code_point) {
    const GbCode code = mapping.codes[code_point];
    const auto unit = static_cast<char16_t>(code_point);
    if (code.size() == 2) mapping.of_two_bytes[code.value] = unit;
    if (code.size() == 4) mapping.of_four_bytes.at(PositionOfCode(code).value()) = unit;
  }
  return mapping;
}

const GbMapping& GetGbMapping() {
  static const GbMapping mapping = BuildGbMapping();
  return mapping;
}

// Returns whether GBK has a character whose code in GB18030 has two bytes.
bool GbkHasTwoByteCharacter(std::uint32_t code_point) {
  const bool is_private_use = code_point >= 0xE000 && code_point <= 0xF8FF;
  return !is_private_use && std::ranges::count(kExchanges, code_point, &Exchange::standard) == 0;
}

std::optional<std::uint32_t> DecodeTwoBytes(Charset charset, GbCode code) {
  // TiDB reads this code of GBK as a second ideographic space.
  if (charset == Charset::kGbk && code.value == 0xA3A0) return 0x3000;
  const std::uint32_t code_point = GetGbMapping().of_two_bytes[code.value];
  if (code_point == 0) return std::nullopt;
  if (charset == Charset::kGbk && !GbkHasTwoByteCharacter(code_point)) return std::nullopt;
  return code_point;
}

std::optional<std::uint32_t> DecodeFourBytes(GbCode code) {
  const std::optional<std::uint32_t> position = PositionOfCode(code);
  if (!position) return std::nullopt;
  const std::vector<char16_t>& basic = GetGbMapping().of_four_bytes;
  if (*position < basic.size()) return basic[*position];
  const std::uint32_t code_point = kFirstSupplementary + *position - kSupplementaryPosition;
  if (*position < kSupplementaryPosition || code_point > kMaxCodePoint) return std::nullopt;
  return code_point;
}

}  // namespace

std::optional<GbCode> EncodeGb(Charset charset, std::uint32_t code_point) {
  if (code_point < 0x80) return GbCode{code_point};
  const GbCode code =
      code_point < kFirstSupplementary
          ? GetGbMapping().codes[code_point]
          : CodeAtPosition(kSupplementaryPosition + code_point - kFirstSupplementary);
  if (charset == Charset::kGb18030) return code;
  // TiDB decodes the euro sign from GBK, but does not encode it.
  if (code.size() != 2 || code_point == kEuroSign || !GbkHasTwoByteCharacter(code_point)) {
    return std::nullopt;
  }
  return code;
}

std::optional<std::uint32_t> ConsumeGb(Charset charset, std::string_view* bytes) {
  const auto first = static_cast<unsigned char>(bytes->front());
  const bool has_four_bytes =
      charset == Charset::kGb18030 && bytes->size() > 1 && (*bytes)[1] >= '0' && (*bytes)[1] <= '9';
  const std::size_t size = first < 0x80 ? 1 : has_four_bytes ? 4 : 2;
  if (size > bytes->size()) return std::nullopt;
  const GbCode code = CodeOfBytes(bytes->substr(0, size));
  bytes->remove_prefix(size);
  if (size == 1) return first;
  return size == 2 ? DecodeTwoBytes(charset, code) : DecodeFourBytes(code);
}

bool HasLostTwoByteCode(std::uint32_t code_point) {
  return std::ranges::count(kExchanges, code_point, &Exchange::private_use) > 0;
}

}  // namespace rutile::cop
