#include "cop/types/decimal.h"

#include <gmpxx.h>

#include <algorithm>
#include <charconv>
#include <cstdlib>

namespace rutile::cop {
namespace {

constexpr int kAllDigits = Decimal::kWords * Decimal::kWordDigits;
constexpr int kLimbBits = 64;
// 10^n for what a limb holds.
constexpr std::array<std::uint64_t, 20> kLimbPowers = [] {
  std::array<std::uint64_t, 20> powers = {1};
  for (std::size_t i = 1; i < powers.size(); ++i) powers[i] = powers[i - 1] * 10;
  return powers;
}();

mpz_class PowerOfTen(int exponent) {
  mpz_class power;
  mpz_ui_pow_ui(power.get_mpz_t(), 10, static_cast<unsigned long>(exponent));
  return power;
}

// The coefficient that it has at `scale`, which is not below its own.
mpz_class BigOf(const Decimal& number, int scale) {
  mpz_class big;
  const Decimal::Limbs& limbs = number.magnitude();
  mpz_import(big.get_mpz_t(), limbs.size(), -1, sizeof limbs[0], 0, 0, limbs.data());
  if (scale > number.scale()) big *= PowerOfTen(scale - number.scale());
  if (number.is_negative()) big = -big;
  return big;
}

mpz_class BigOf(const Decimal& number) { return BigOf(number, number.scale()); }

int DigitsOf(const mpz_class& big) {
  if (big == 0) return 0;
  // Exact, or one too many.
  const auto digits = static_cast<int>(mpz_sizeinbase(big.get_mpz_t(), 10));
  return abs(big) < PowerOfTen(digits - 1) ? digits - 1 : digits;
}

// coefficient / 10^scale, as far as it fits.
Decimal::Outcome Fit(mpz_class coefficient, int scale) {
  const int whole_words = WordsOf(std::max(DigitsOf(coefficient) - scale, 0));
  if (whole_words > Decimal::kWords) {
    const Decimal greatest = Decimal::Greatest(kAllDigits, 0);
    return {.value = coefficient < 0 ? -greatest : greatest, .loss = Decimal::Loss::kOverflow};
  }
  const int kept = std::min(scale, (Decimal::kWords - whole_words) * Decimal::kWordDigits);
  if (kept < scale) coefficient /= PowerOfTen(scale - kept);
  Decimal::Limbs limbs = {};
  mpz_export(limbs.data(), nullptr, -1, sizeof limbs[0], 0, 0, coefficient.get_mpz_t());
  return {.value = Decimal(limbs, coefficient < 0, kept),
          .loss = kept < scale ? Decimal::Loss::kTruncated : Decimal::Loss::kNone};
}

bool FitsOneLimb(const Decimal& number) {
  const Decimal::Limbs& limbs = number.magnitude();
  return (limbs[1] | limbs[2] | limbs[3] | limbs[4]) == 0;
}

std::string_view TakeDigits(std::string_view* text) {
  const std::string_view digits = text->substr(0, text->find_first_not_of("0123456789"));
  text->remove_prefix(digits.size());
  return digits;
}

bool TakeMinus(std::string_view* text) {
  const bool is_minus = text->starts_with('-');
  if (is_minus || text->starts_with('+')) text->remove_prefix(1);
  return is_minus;
}

// Zero if there is none. One that is far too large to matter comes as a smaller one.
int TakeExponent(std::string_view* text) {
  if (!text->starts_with('e') && !text->starts_with('E')) return 0;
  std::string_view rest = text->substr(1);
  const bool is_minus = TakeMinus(&rest);
  const std::string_view digits = TakeDigits(&rest);
  if (digits.empty()) return 0;
  *text = rest;
  int exponent = 0;
  for (const char digit : digits) exponent = std::min(exponent * 10 + (digit - '0'), 1000);
  return is_minus ? -exponent : exponent;
}

}  // namespace

Decimal::Decimal(Wide coefficient, int scale)
    : is_negative_(coefficient < 0),
      scale_(static_cast<std::uint8_t>(scale)),
      shown_scale_(scale_) {
  const Wide magnitude = is_negative_ ? -coefficient : coefficient;
  magnitude_[0] = static_cast<std::uint64_t>(magnitude);
  magnitude_[1] = static_cast<std::uint64_t>(magnitude >> kLimbBits);
}

Decimal::Decimal(const Limbs& magnitude, bool is_negative, int scale)
    : magnitude_(magnitude),
      is_negative_(is_negative && !is_zero()),
      scale_(static_cast<std::uint8_t>(scale)),
      shown_scale_(scale_) {}

Decimal::Outcome Decimal::Parse(std::string_view text) {
  const bool is_minus = TakeMinus(&text);
  std::string_view whole = TakeDigits(&text);
  std::string_view fraction;
  if (text.starts_with('.')) {
    text.remove_prefix(1);
    fraction = TakeDigits(&text);
  }
  if (whole.empty() && fraction.empty()) return {.loss = Loss::kTruncated};
  // A text may be megabytes long. What is cut off here could not be kept anyway.
  constexpr std::size_t kMostDigits = 2000;
  whole.remove_prefix(std::min(whole.find_first_not_of('0'), whole.size()));
  fraction = fraction.substr(0, kMostDigits);
  mpz_class coefficient("0" + std::string(whole.substr(0, kMostDigits)).append(fraction), 10);
  const int scale = static_cast<int>(fraction.size()) - TakeExponent(&text);
  if (scale < 0) coefficient *= PowerOfTen(-scale);
  if (is_minus) coefficient = -coefficient;
  Outcome outcome = Fit(coefficient, std::max(scale, 0));
  if (outcome.loss == Loss::kNone && !text.empty()) outcome.loss = Loss::kTruncated;
  return outcome;
}

Decimal Decimal::Greatest(int digits, int scale) {
  return Fit(PowerOfTen(std::min(digits, kAllDigits)) - 1, scale).value;
}

std::optional<Wide> Decimal::Narrow() const {
  if ((magnitude_[1] >> 60 | magnitude_[2] | magnitude_[3] | magnitude_[4]) != 0) return {};
  const Wide magnitude = Wide{magnitude_[1]} << kLimbBits | magnitude_[0];
  return is_negative_ ? -magnitude : magnitude;
}

int Decimal::WholeDigits() const {
  const int digits = FitsOneLimb(*this)
                         ? static_cast<int>(std::ranges::upper_bound(kLimbPowers, magnitude_[0]) -
                                            kLimbPowers.begin())
                         : DigitsOf(BigOf(*this));
  return std::max(digits - scale_, 0);
}

Decimal Decimal::Showing(int scale) const {
  Decimal shown = *this;
  shown.shown_scale_ = static_cast<std::uint8_t>(scale);
  return shown;
}

Decimal Decimal::operator-() const {
  Decimal negated = *this;
  negated.is_negative_ = !is_negative_ && !is_zero();
  return negated;
}

Decimal::Outcome Decimal::Add(const Decimal& a, const Decimal& b) {
  const int shown = std::max(a.shown_scale_, b.shown_scale_);
  const int scale = std::max(a.scale_, b.scale_);
  const std::optional<Wide> x = (a.scale_ == scale ? a : a.Truncated(scale)).Narrow();
  const std::optional<Wide> y = (b.scale_ == scale ? b : b.Truncated(scale)).Narrow();
  if (x && y && scale <= kMaxScale) return {.value = Decimal(*x + *y, scale).Showing(shown)};
  const Outcome sum = Fit(BigOf(a, scale) + BigOf(b, scale), scale);
  return {.value = sum.value.Showing(shown), .loss = sum.loss};
}

Decimal::Loss Decimal::Increase(const Decimal& by) {
  const bool is_alike =
      scale_ == by.scale_ && shown_scale_ == by.shown_scale_ && is_negative_ == by.is_negative_;
  if (is_alike && FitsOneLimb(by) && magnitude_[0] + by.magnitude_[0] >= magnitude_[0] &&
      FitsOneLimb(*this) && scale_ <= kMaxScale) {
    magnitude_[0] += by.magnitude_[0];
    return Loss::kNone;
  }
  const Outcome sum = Add(*this, by);
  *this = sum.value;
  return sum.loss;
}

Decimal::Outcome Decimal::Multiply(const Decimal& a, const Decimal& b) {
  const int shown = std::min(a.shown_scale_ + b.shown_scale_, kMaxScale);
  const int scale = a.scale_ + b.scale_;
  const std::optional<Wide> x = a.Narrow();
  const std::optional<Wide> y = b.Narrow();
  if (x && y && scale <= kMaxScale && FitsOneLimb(a) && FitsOneLimb(b) &&
      b.magnitude_[0] >> 62 == 0) {
    return {.value = Decimal(*x * *y, scale).Showing(shown)};
  }
  const Outcome product = Fit(BigOf(a) * BigOf(b), scale);
  const int kept = std::min<int>(product.value.scale_, kMaxScale + 1);
  return {.value = product.value.Truncated(kept).Showing(shown), .loss = product.loss};
}

Decimal::Outcome Decimal::Divide(const Decimal& a, const Decimal& b, int more_digits) {
  const int shown = std::min(a.shown_scale_ + more_digits, kMaxScale);
  if (a.is_zero()) return {.value = Decimal(0, shown)};
  // Whole words, which both operands fill up first.
  const int words =
      std::max(WordsOf(a.scale_) + WordsOf(b.scale_), WordsOf(a.scale_ + b.scale_ + more_digits));
  const int scale = words * kWordDigits;
  const Outcome quotient = Fit(BigOf(a, scale + b.scale_) / BigOf(b), scale);
  return {.value = quotient.value.Showing(shown), .loss = quotient.loss};
}

Decimal Decimal::Remainder(const Decimal& a, const Decimal& b) {
  const int scale = std::max(a.scale_, b.scale_);
  return Fit(BigOf(a, scale) % BigOf(b, scale), scale)
      .value.Showing(std::max(a.shown_scale_, b.shown_scale_));
}

Decimal Decimal::Rescaled(int scale, bool rounds) const {
  if (scale == scale_) return Showing(scale);
  const auto shift = static_cast<std::size_t>(std::abs(scale - scale_));
  if (FitsOneLimb(*this) && shift < kLimbPowers.size() - 1 && scale <= kMaxScale) {
    const Wide unit = kLimbPowers[shift];
    const Wide own = magnitude_[0];
    const Wide magnitude = scale > scale_ ? own * unit : (own + (rounds ? unit / 2 : 0)) / unit;
    return Decimal(is_negative_ ? -magnitude : magnitude, scale);
  }
  if (scale > scale_) return Fit(BigOf(*this, scale), scale).value;
  const mpz_class unit = PowerOfTen(scale_ - scale);
  mpz_class coefficient = BigOf(*this);
  if (rounds) coefficient += unit / (is_negative_ ? -2 : 2);
  return Fit(coefficient / unit, scale).value;
}

Decimal Decimal::Rounded(int scale) const { return Rescaled(scale, /*rounds=*/true); }
Decimal Decimal::Truncated(int scale) const { return Rescaled(scale, /*rounds=*/false); }

Wide Decimal::ToInteger() const {
  constexpr Wide kBeyond = Wide{1} << 100;
  return Truncated(0).Narrow().value_or(is_negative_ ? -kBeyond : kBeyond);
}

double Decimal::ToDouble() const {
  const std::string text = Rounded(shown_scale_).ToString();
  double value = 0;
  std::from_chars(text.data(), text.data() + text.size(), value);
  return value;
}

std::string Decimal::ToString() const {
  std::string text =
      FitsOneLimb(*this) ? std::to_string(magnitude_[0]) : mpz_class(abs(BigOf(*this))).get_str();
  if (text.size() <= scale_) text.insert(0, scale_ + 1U - text.size(), '0');
  if (scale_ > 0) text.insert(text.size() - scale_, 1, '.');
  if (is_negative_) text.insert(0, 1, '-');
  return text;
}

std::strong_ordering operator<=>(const Decimal& a, const Decimal& b) {
  const int scale = std::max(a.scale_, b.scale_);
  if (scale <= Decimal::kMaxScale) {
    const std::optional<Wide> x = a.Truncated(scale).Narrow();
    const std::optional<Wide> y = b.Truncated(scale).Narrow();
    if (x && y) return *x <=> *y;
  }
  return cmp(BigOf(a, scale), BigOf(b, scale)) <=> 0;
}

}  // namespace rutile::cop
