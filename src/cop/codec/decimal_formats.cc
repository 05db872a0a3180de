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
constexpr unsigned kNotNegative = 0x80;  // In the first byte of the digits.

// The digits of each word, from the left: the short ones are at both ends.
struct WordLayout {
  WordLayout(int whole_digits, int scale) {
    if (whole_digits % kWord != 0) Add(whole_digits % kWord);
    for (int i = 0; i < whole_digits / kWord + scale / kWord; ++i) Add(kWord);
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

std::size_t BytesOf(int digits) {
  return static_cast<std::size_t>(digits / kWord) * 4 +
         kBytesOfDigits[static_cast<std::size_t>(digits % kWord)];
}

// Of the usual column: a word at most on each side of the point.
std::optional<Decimal> TakeTwoWords(std::string_view* input, int whole_digits, int scale) {
  const std::size_t fraction_bytes = BytesOf(scale), bytes = BytesOf(whole_digits) + fraction_bytes;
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
  if (whole >= kWordPowers[static_cast<std::size_t>(whole_digits)] || fraction >= unit) return {};
  input->remove_prefix(2 + bytes);
  const Wide magnitude = whole * unit + fraction;
  return Decimal(is_negative ? -magnitude : magnitude, scale);
}

}  // namespace

std::optional<Decimal> TakeDecimal(std::string_view* input) {
  if (input->size() < 3) return std::nullopt;
  const int scale = static_cast<unsigned char>((*input)[1]);
  const int whole_digits = static_cast<unsigned char>((*input)[0]) - scale;
  if (whole_digits < 0 || WordsOf(whole_digits) + WordsOf(scale) > Decimal::kWords) return {};
  if (whole_digits <= kWord && scale <= kWord && whole_digits + scale > 0) {
    return TakeTwoWords(input, whole_digits, scale);
  }
  const WordLayout layout(whole_digits, scale);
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

void PutDecimal(const Decimal& number, int whole_digits, std::string* out) {
  const Decimal kept = number.Truncated(std::min(number.scale(), Decimal::kMaxScale));
  const int room = (Decimal::kWords - WordsOf(kept.scale())) * kWord;
  whole_digits =
      std::max({std::min(whole_digits, room), kept.WholeDigits(), kept.scale() == 0 ? 1 : 0});
  out->push_back(static_cast<char>(whole_digits + kept.scale()));
  out->push_back(static_cast<char>(kept.scale()));
  const std::size_t first = out->size();
  const WordLayout layout(whole_digits, kept.scale());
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
  const bool has_room = WordsOf(number.scale()) < Decimal::kWords;
  const int whole_digits = std::max(number.WholeDigits(), has_room ? 1 : 0);
  const WordLayout layout(whole_digits, number.scale());
  WordValues values = SplitIntoWords(number, layout);
  if (number.scale() % kWord != 0) {
    // The last digits stand at the left of their word.
    values[layout.words - 1] *= kWordPowers[kWord - layout.digits[layout.words - 1]];
  }
  std::array<char, kChunkDecimalBytes> bytes = {
      static_cast<char>(whole_digits), static_cast<char>(number.scale()),
      static_cast<char>(number.shown_scale()), static_cast<char>(number.is_negative())};
  std::memcpy(&bytes[4], values.data(), sizeof values);
  out->append(bytes.data(), bytes.size());
}

}  // namespace rutile::cop
