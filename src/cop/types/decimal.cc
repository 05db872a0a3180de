#include "cop/types/decimal.h"

#include <gmpxx.h>

#include <algorithm>
#include <cfloat>
#include <charconv>
#include <cstdlib>

#include "cop/types/ascii.h"

namespace rutile::cop {
namespace {

constexpr int kMaxDigits = Decimal::kWords * Decimal::kWordDigits;
constexpr int kLimbBits = 64;
// The powers of ten that fit in one limb.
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

// Returns the coefficient of `number` at `scale`. REQUIRES: `scale` is at least number.scale().
mpz_class ToMpz(const Decimal& number, int scale) {
  mpz_class big;
  const Decimal::Limbs& limbs = number.magnitude();
  mpz_import(big.get_mpz_t(), limbs.size(), -1, sizeof limbs[0], 0, 0, limbs.data());
  if (scale > number.scale()) big *= PowerOfTen(scale - number.scale());
  if (number.is_negative()) big = -big;
  return big;
}

mpz_class ToMpz(const Decimal& number) { return ToMpz(number, number.scale()); }

int DigitsOf(const mpz_class& big) {
  if (big == 0) return 0;
  // GMP's count is exact or one too high.
  const auto digits = static_cast<int>(mpz_sizeinbase(big.get_mpz_t(), 10));
  return abs(big) < PowerOfTen(digits - 1) ? digits - 1 : digits;
}

// Converts coefficient / 10^scale to a Decimal, truncating or saturating it if it does not fit.
Decimal::Outcome Fit(mpz_class coefficient, int scale) {
  const int whole_words = WordsOf(std::max(DigitsOf(coefficient) - scale, 0));
  if (whole_words > Decimal::kWords) {
    const Decimal max_value = Decimal::MaxValue(kMaxDigits, 0);
    return {.value = coefficient < 0 ? -max_value : max_value, .loss = Decimal::Loss::kOverflow};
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

// Removes and returns an exponent, or returns zero if there is none. Its magnitude is capped at
// 1000, which is already far out of range.
int ConsumeExponent(std::string_view* text) {
  if (!text->starts_with('e') && !text->starts_with('E')) return 0;
  std::string_view rest = text->substr(std::min(text->find_first_not_of(" \t", 1), text->size()));
  const bool is_minus = ascii::ConsumeSign(&rest);
  const std::string_view digits = ascii::ConsumeDigits(&rest);
  if (digits.empty()) return 0;
  *text = rest;
  int exponent = 0;
  for (const char digit : digits) exponent = std::min(exponent * 10 + (digit - '0'), 1000);
  return is_minus ? -exponent : exponent;
}

}  // namespace

Decimal::Decimal(Int128 coefficient, int scale)
    : is_negative_(coefficient < 0),
      scale_(static_cast<std::uint8_t>(scale)),
      result_scale_(scale_) {
  const Int128 magnitude = is_negative_ ? -coefficient : coefficient;
  magnitude_[0] = static_cast<std::uint64_t>(magnitude);
  magnitude_[1] = static_cast<std::uint64_t>(magnitude >> kLimbBits);
}

Decimal::Decimal(const Limbs& magnitude, bool is_negative, int scale)
    : magnitude_(magnitude),
      is_negative_(is_negative && !is_zero()),
      scale_(static_cast<std::uint8_t>(scale)),
      result_scale_(scale_) {}

Decimal::Outcome Decimal::Parse(std::string_view text) {
  const bool is_minus = ascii::ConsumeSign(&text);
  std::string_view whole = ascii::ConsumeDigits(&text);
  std::string_view fraction;
  if (text.starts_with('.')) {
    text.remove_prefix(1);
    fraction = ascii::ConsumeDigits(&text);
  }
  if (whole.empty() && fraction.empty()) return {.loss = Loss::kTruncated};
  // The input may be megabytes long. The digits that are dropped here could not be kept anyway.
  constexpr std::size_t kMaxParsedDigits = 2000;
  whole.remove_prefix(std::min(whole.find_first_not_of('0'), whole.size()));
  fraction = fraction.substr(0, kMaxParsedDigits);
  mpz_class coefficient("0" + std::string(whole.substr(0, kMaxParsedDigits)).append(fraction), 10);
  const int scale = static_cast<int>(fraction.size()) - ConsumeExponent(&text);
  if (scale < 0) coefficient *= PowerOfTen(-scale);
  if (is_minus) coefficient = -coefficient;
  Outcome outcome = Fit(coefficient, std::max(scale, 0));
  if (outcome.loss == Loss::kNone && !text.empty()) outcome.loss = Loss::kTruncated;
  return outcome;
}

Decimal Decimal::MaxValue(int digits, int scale) {
  return Fit(PowerOfTen(std::min(digits, kMaxDigits)) - 1, scale).value;
}

std::optional<Int128> Decimal::TryToInt128() const {
  if ((magnitude_[1] >> 60 | magnitude_[2] | magnitude_[3] | magnitude_[4]) != 0) return {};
  const Int128 magnitude = Int128{magnitude_[1]} << kLimbBits | magnitude_[0];
  return is_negative_ ? -magnitude : magnitude;
}

int Decimal::IntegerDigits() const {
  const int digits = FitsOneLimb(*this)
                         ? static_cast<int>(std::ranges::upper_bound(kLimbPowers, magnitude_[0]) -
                                            kLimbPowers.begin())
                         : DigitsOf(ToMpz(*this));
  return std::max(digits - scale_, 0);
}

Decimal Decimal::WithResultScale(int scale) const {
  Decimal shown = *this;
  shown.result_scale_ = static_cast<std::uint8_t>(scale);
  return shown;
}

Decimal Decimal::WithNominalScale(int scale) const {
  Decimal guarded = *this;
  guarded.guard_digits_ = static_cast<std::uint8_t>(std::max(scale_ - scale, 0));
  return guarded;
}

Decimal Decimal::AsOperand() const {
  const int scale = WordsOf(nominal_scale()) * kWordDigits;
  if (scale >= scale_) return *this;
  return Truncated(scale).WithNominalScale(nominal_scale()).WithResultScale(result_scale_);
}

Decimal Decimal::operator-() const {
  Decimal negated = *this;
  negated.is_negative_ = !is_negative_ && !is_zero();
  return negated;
}

Decimal::Outcome Decimal::Add(const Decimal& a, const Decimal& b) {
  const int shown = std::max(a.result_scale_, b.result_scale_);
  const int scale = std::max(a.scale_, b.scale_);
  const std::optional<Int128> x = (a.scale_ == scale ? a : a.Truncated(scale)).TryToInt128();
  const std::optional<Int128> y = (b.scale_ == scale ? b : b.Truncated(scale)).TryToInt128();
  if (x && y && scale <= kMaxScale)
    return {.value = Decimal(*x + *y, scale).WithResultScale(shown)};
  const Outcome sum = Fit(ToMpz(a.AsOperand(), scale) + ToMpz(b.AsOperand(), scale), scale);
  const int nominal = std::max(a.nominal_scale(), b.nominal_scale());
  return {.value = sum.value.WithNominalScale(nominal).WithResultScale(shown), .loss = sum.loss};
}

Decimal::Loss Decimal::AddInPlace(const Decimal& by) {
  const bool has_same_scale_and_sign =
      scale_ == by.scale_ && result_scale_ == by.result_scale_ && is_negative_ == by.is_negative_;
  if (has_same_scale_and_sign && FitsOneLimb(by) &&
      magnitude_[0] + by.magnitude_[0] >= magnitude_[0] && FitsOneLimb(*this) &&
      scale_ <= kMaxScale) {
    magnitude_[0] += by.magnitude_[0];
    return Loss::kNone;
  }
  const Outcome sum = Add(*this, by);
  *this = sum.value;
  return sum.loss;
}

Decimal::Outcome Decimal::Multiply(const Decimal& a, const Decimal& b) {
  const int shown = std::min(a.result_scale_ + b.result_scale_, kMaxScale);
  const int scale = a.scale_ + b.scale_;
  // TiKV gets rid of a negative zero by replacing it, which also drops its scale.
  if ((a.is_zero() || b.is_zero()) && a.is_negative_ != b.is_negative_) return {};
  const std::optional<Int128> x = a.TryToInt128();
  const std::optional<Int128> y = b.TryToInt128();
  if (x && y && scale <= kMaxScale && FitsOneLimb(a) && FitsOneLimb(b) &&
      b.magnitude_[0] >> 62 == 0) {
    return {.value = Decimal(*x * *y, scale).WithResultScale(shown)};
  }
  const Outcome product =
      Fit(ToMpz(a.AsOperand(), a.scale_) * ToMpz(b.AsOperand(), b.scale_), scale);
  return {.value = product.value.WithNominalScale(kMaxScale + 1).WithResultScale(shown),
          .loss = product.loss};
}

Decimal::Outcome Decimal::Divide(const Decimal& a, const Decimal& b, int scale_increment) {
  const int shown = std::min(a.result_scale_ + scale_increment, kMaxScale);
  const Decimal dividend = a.AsOperand();
  const Decimal divisor = b.AsOperand();
  if (dividend.is_zero()) return {.value = Decimal(0, shown)};
  // As in MySQL, each operand's fraction is first padded to whole words.
  const int words = std::max(WordsOf(dividend.scale_) + WordsOf(divisor.scale_),
                             WordsOf(a.nominal_scale() + b.nominal_scale() + scale_increment));
  const int scale = words * kWordDigits;
  const Outcome quotient = Fit(ToMpz(dividend, scale + divisor.scale_) / ToMpz(divisor), scale);
  return {.value = quotient.value.WithResultScale(shown), .loss = quotient.loss};
}

Decimal Decimal::Remainder(const Decimal& a, const Decimal& b) {
  const int scale = std::max(a.scale_, b.scale_);
  return Fit(ToMpz(a.AsOperand(), scale) % ToMpz(b.AsOperand(), scale), scale)
      .value.WithNominalScale(std::max(a.nominal_scale(), b.nominal_scale()))
      .WithResultScale(std::max(a.result_scale_, b.result_scale_));
}

Decimal Decimal::Rescaled(int scale, bool rounds) const {
  if (scale == scale_) return WithNominalScale(scale).WithResultScale(scale);
  const auto shift = static_cast<std::size_t>(std::abs(scale - scale_));
  if (FitsOneLimb(*this) && shift < kLimbPowers.size() - 1 && scale <= kMaxScale) {
    const Int128 unit = kLimbPowers[shift];
    const Int128 own = magnitude_[0];
    const Int128 magnitude = scale > scale_ ? own * unit : (own + (rounds ? unit / 2 : 0)) / unit;
    return Decimal(is_negative_ ? -magnitude : magnitude, scale);
  }
  if (scale > scale_) return Fit(ToMpz(*this, scale), scale).value;
  const mpz_class unit = PowerOfTen(scale_ - scale);
  mpz_class coefficient = ToMpz(*this);
  if (rounds) coefficient += unit / (is_negative_ ? -2 : 2);
  return Fit(coefficient / unit, scale).value;
}

Decimal Decimal::Rounded(int scale) const { return Rescaled(scale, /*rounds=*/true); }
Decimal Decimal::Truncated(int scale) const { return Rescaled(scale, /*rounds=*/false); }

Int128 Decimal::ToInteger() const {
  constexpr Int128 kOutOfRange = Int128{1} << 100;
  return Truncated(0).TryToInt128().value_or(is_negative_ ? -kOutOfRange : kOutOfRange);
}

double Decimal::ToDouble() const {
  const Decimal shown = Truncated(nominal_scale());
  // One division is correctly rounded if a double holds both of its operands exactly.
  if (FitsOneLimb(shown) && shown.magnitude_[0] >> DBL_MANT_DIG == 0 &&
      shown.scale_ < kLimbPowers.size()) {
    const double magnitude =
        static_cast<double>(shown.magnitude_[0]) / static_cast<double>(kLimbPowers[shown.scale_]);
    return shown.is_negative_ ? -magnitude : magnitude;
  }
  const std::string text = shown.ToString();
  double value = 0;
  std::from_chars(text.data(), text.data() + text.size(), value);
  return value;
}

std::string Decimal::ToString() const {
  std::string text =
      FitsOneLimb(*this) ? std::to_string(magnitude_[0]) : mpz_class(abs(ToMpz(*this))).get_str();
  if (text.size() <= scale_) text.insert(0, scale_ + 1U - text.size(), '0');
  if (scale_ > 0) text.insert(text.size() - scale_, 1, '.');
  if (is_negative_) text.insert(0, 1, '-');
  text.resize(text.size() - guard_digits_);
  return text;
}

std::string Decimal::ToDisplayString() const { return Rounded(result_scale_).ToString(); }

std::strong_ordering operator<=>(const Decimal& a, const Decimal& b) {
  if (a.is_negative_ != b.is_negative_) return b.is_negative_ <=> a.is_negative_;
  const int scale = std::max(a.scale_, b.scale_);
  if (scale <= Decimal::kMaxScale) {
    const std::optional<Int128> x = a.Truncated(scale).TryToInt128();
    const std::optional<Int128> y = b.Truncated(scale).TryToInt128();
    if (x && y) return *x <=> *y;
  }
  return cmp(ToMpz(a.AsOperand(), scale), ToMpz(b.AsOperand(), scale)) <=> 0;
}

}  // namespace rutile::cop
