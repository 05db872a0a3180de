#include "cop/codec/decimal_formats.h"

#include <gmp.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <cstring>

namespace rutile::cop {
namespace {

constexpr int kWord = Decimal::kWordDigits;
constexpr std::array<std::uint32_t, kWord + 1> kWordPowers = {
    1, 10, 100, 1'000, 10'000, 100'000, 1'000'000, 10'000'000, 100'000'000, 1'000'000'000};
constexpr std::array<std::size_t, kWord + 1> kBytesOfDigits = {0, 1, 1, 2, 2, 3, 3, 4, 4, 4};
constexpr unsigned kNotNegative = 0x80;  // This bit is in the first byte of the digits.

// The number of digits in each word, from the left. Only the first and the last word can have fewer
// than nine.
struct WordLayout {
  WordLayout(int integer_digits, int scale) {
    if (integer_digits % kWord != 0) Add(integer_digits % kWord);
    for (int i = 0; i < integer_digits / kWord + scale / kWord; ++i) Add(kWord);
    if (scale % kWord != 0) Add(scale % kWord);
  }
  void Add(int count) { digits[words++] = static_cast<std::size_t>(count); }

  std::array<std::size_t, Decimal::kWords> digits = {};
  std::size_t words = 0;
};

using WordValues = std::array<std::uint32_t, Decimal::kWords>;

WordValues SplitIntoWords(const Decimal& number, const WordLayout& layout) {
  Decimal::Limbs rest = number.magnitude();
  const bool is_small = (rest[1] | rest[2] | rest[3] | rest[4]) == 0;
  WordValues values = {};
  for (std::size_t i = layout.words; i-- > 0;) {
    const std::uint32_t unit = kWordPowers[layout.digits[i]];
    if (is_small) {
      values[i] = static_cast<std::uint32_t>(rest[0] % unit);
      rest[0] /= unit;
    } else {
      values[i] = static_cast<std::uint32_t>(
          mpn_divrem_1(rest.data(), 0, rest.data(), std::ssize(rest), unit));
    }
  }
  return values;
}

std::size_t BytesOfDigits(int digits) {
  return static_cast<std::size_t>(digits / kWord) * 4 +
         kBytesOfDigits[static_cast<std::size_t>(digits % kWord)];
}

// The fast path for the common column with at most one word on each side of the point.
std::optional<Decimal> ConsumeShortDecimal(std::string_view* input, int integer_digits, int scale) {
  const std::size_t fraction_bytes = BytesOfDigits(scale),
                    bytes = BytesOfDigits(integer_digits) + fraction_bytes;
  if (2 + bytes > input->size()) return std::nullopt;
  const bool is_negative = (static_cast<unsigned char>((*input)[2]) & kNotNegative) == 0;
  std::uint64_t words = 0;
  for (const char byte : input->substr(2, bytes)) {
    words = words << 8 | static_cast<unsigned char>(is_negative ? ~byte : byte);
  }
  words ^= std::uint64_t{kNotNegative} << 8 * (bytes - 1);
  const std::uint64_t whole = words >> 8 * fraction_bytes;
  const std::uint64_t fraction = words ^ whole << 8 * fraction_bytes;
  const std::uint32_t unit = kWordPowers[static_cast<std::size_t>(scale)];
  if (whole >= kWordPowers[static_cast<std::size_t>(integer_digits)] || fraction >= unit) return {};
  input->remove_prefix(2 + bytes);
  const Int128 magnitude = whole * unit + fraction;
  return std::make_optional<Decimal>(is_negative ? -magnitude : magnitude, scale);
}

}  // namespace

std::optional<Decimal> ConsumeDecimal(std::string_view* input) {
  if (input->size() < 3) return std::nullopt;
  const int scale = static_cast<unsigned char>((*input)[1]);
  const int integer_digits = static_cast<unsigned char>((*input)[0]) - scale;
  if (integer_digits < 0 || WordsOf(integer_digits) + WordsOf(scale) > Decimal::kWords) return {};
  if (integer_digits <= kWord && scale <= kWord && integer_digits + scale > 0) {
    return ConsumeShortDecimal(input, integer_digits, scale);
  }
  const WordLayout layout(integer_digits, scale);
  const bool is_negative = (static_cast<unsigned char>((*input)[2]) & kNotNegative) == 0;
  const unsigned inverted = is_negative ? 0xff : 0;
  Decimal::Limbs magnitude = {};
  std::size_t at = 2;
  for (std::size_t i = 0; i < layout.words; ++i) {
    const std::size_t end = at + kBytesOfDigits[layout.digits[i]];
    if (end > input->size()) return std::nullopt;
    std::uint32_t word = 0;
    for (; at < end; ++at) {
      word = word << 8 |
             (static_cast<unsigned char>((*input)[at]) ^ inverted ^ (at == 2 ? kNotNegative : 0));
    }
    const std::uint32_t unit = kWordPowers[layout.digits[i]];
    if (word >= unit) return std::nullopt;
    if (magnitude[0] >> 32 == 0 &&
        (magnitude[1] | magnitude[2] | magnitude[3] | magnitude[4]) == 0) {
      magnitude[0] = magnitude[0] * unit + word;
    } else {
      mpn_mul_1(magnitude.data(), magnitude.data(), std::ssize(magnitude), unit);
      mpn_add_1(magnitude.data(), magnitude.data(), std::ssize(magnitude), word);
    }
  }
  input->remove_prefix(at);
  return Decimal(magnitude, is_negative, scale);
}

void PutDecimal(const Decimal& number, int integer_digits, std::string* out) {
  const Decimal kept = number.Truncated(std::min(number.scale(), Decimal::kMaxScale));
  const int max_integer_digits = (Decimal::kWords - WordsOf(kept.scale())) * kWord;
  integer_digits = std::max({std::min(integer_digits, max_integer_digits), kept.IntegerDigits(),
                             kept.scale() == 0 ? 1 : 0});
  out->push_back(static_cast<char>(integer_digits + kept.scale()));
  out->push_back(static_cast<char>(kept.scale()));
  const std::size_t first = out->size();
  const WordLayout layout(integer_digits, kept.scale());
  const WordValues values = SplitIntoWords(kept, layout);
  for (std::size_t i = 0; i < layout.words; ++i) {
    const std::uint32_t word = kept.is_negative() ? ~values[i] : values[i];
    for (std::size_t byte = kBytesOfDigits[layout.digits[i]]; byte-- > 0;) {
      out->push_back(static_cast<char>(word >> (8 * byte)));
    }
  }
  (*out)[first] = static_cast<char>(static_cast<unsigned char>((*out)[first]) ^ kNotNegative);
}

void PutChunkDecimal(const Decimal& number, std::string* out) {
  const bool has_integer_word = WordsOf(number.scale()) < Decimal::kWords;
  const int integer_digits = std::max(number.IntegerDigits(), has_integer_word ? 1 : 0);
  const WordLayout layout(integer_digits, number.scale());
  WordValues values = SplitIntoWords(number, layout);
  if (number.scale() % kWord != 0) {
    // The last fractional digits are left-aligned in their word.
    values[layout.words - 1] *= kWordPowers[kWord - layout.digits[layout.words - 1]];
  }
  std::array<char, kChunkDecimalBytes> bytes = {
      static_cast<char>(integer_digits), static_cast<char>(number.nominal_scale()),
      static_cast<char>(number.result_scale()), static_cast<char>(number.is_negative())};
  std::memcpy(&bytes[4], values.data(), sizeof values);
  out->append(bytes.data(), bytes.size());
}

}  // namespace rutile::cop
