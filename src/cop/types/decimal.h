#pragma once

#include <array>
#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace rutile::cop {

// Holds every signed and unsigned SQL integer, and sums of them.
__extension__ using Int128 = __int128;

// A SQL DECIMAL value, stored as an integer coefficient and a scale (the number of fractional
// digits). Small values use 128-bit arithmetic, and others use GMP.
//
// The limits are those of MySQL, which keeps nine words of nine digits, each word entirely before
// or after the point. A result that needs more loses its last fractional digits, or overflows and
// saturates.
//
// A product has a nominal scale of at most 31, but as in TiDB it keeps the digits beyond that as
// guard digits. They are not printed, and arithmetic and comparisons see them only up to the end of
// their first word. All of them count for is_zero() and the sign, so 1e-20 * 1e-20 is true.
class Decimal {
 public:
  static constexpr int kWordDigits = 9;
  static constexpr int kWords = 9;
  static constexpr int kMaxScale = 30;  // The largest scale of a column.
  enum class Loss : std::uint8_t { kNone, kTruncated, kOverflow };
  using Limbs = std::array<std::uint64_t, 5>;  // The least significant limb is first.
  struct Outcome;

  Decimal() = default;
  // Constructs the value coefficient / 10^scale.
  explicit Decimal(Int128 coefficient, int scale = 0);
  Decimal(const Limbs& magnitude, bool is_negative, int scale);
  // Parses the longest prefix that is a number, with or without an exponent. Reports kTruncated if
  // more input follows.
  static Outcome Parse(std::string_view text);
  // Returns the largest value with this precision and scale.
  static Decimal MaxValue(int digits, int scale);

  bool is_zero() const {
    return (magnitude_[0] | magnitude_[1] | magnitude_[2] | magnitude_[3] | magnitude_[4]) == 0;
  }
  bool is_negative() const { return is_negative_; }
  const Limbs& magnitude() const { return magnitude_; }
  int scale() const { return scale_; }
  // Returns the scale without guard digits.
  int nominal_scale() const { return scale_ - guard_digits_; }
  // Returns the scale for display (MySQL's result_frac). A quotient keeps more digits than that for
  // further computation.
  int result_scale() const { return result_scale_; }
  Decimal WithResultScale(int scale) const;
  int IntegerDigits() const;

  // Returns the value without the guard digits that arithmetic and comparisons ignore.
  Decimal AsOperand() const;
  Decimal operator-() const;
  static Outcome Add(const Decimal& a, const Decimal& b);
  static Outcome Multiply(const Decimal& a, const Decimal& b);
  // Like Add(), but in place, and faster in the common case of small values with the same scale.
  Loss AddInPlace(const Decimal& by);
  // These two functions require that b.AsOperand() is not zero. The result scale of a quotient is
  // that of `a` plus `scale_increment`.
  static Outcome Divide(const Decimal& a, const Decimal& b, int scale_increment);
  static Decimal Remainder(const Decimal& a, const Decimal& b);
  // These two functions change the scale, as far as the size limit allows. Rounded() rounds ties
  // away from zero.
  Decimal Rounded(int scale) const;
  Decimal Truncated(int scale) const;

  // Truncates the fraction. A value outside the 64-bit range gives some result that is also outside
  // it.
  Int128 ToInteger() const;
  std::string ToString() const;
  double ToDouble() const;
  // Unlike the two functions above, this first rounds to the result scale.
  std::string ToDisplayString() const;

  friend std::strong_ordering operator<=>(const Decimal& a, const Decimal& b);
  friend bool operator==(const Decimal& a, const Decimal& b) { return std::is_eq(a <=> b); }

 private:
  // Returns the coefficient if it is small enough that a sum of two cannot overflow an Int128.
  std::optional<Int128> TryToInt128() const;
  Decimal Rescaled(int scale, bool rounds) const;
  Decimal WithNominalScale(int scale) const;

  Limbs magnitude_ = {};
  bool is_negative_ = false;  // Invariant: false for zero.
  std::uint8_t scale_ = 0;
  std::uint8_t result_scale_ = 0;
  std::uint8_t guard_digits_ = 0;  // Invariant: zero unless the nominal scale exceeds kMaxScale.
};

// The result of an operation, and whether it was truncated or has overflowed.
struct Decimal::Outcome {
  Decimal value = {};
  Loss loss = Loss::kNone;
};

// Returns the number of words needed for `digits` digits.
constexpr int WordsOf(int digits) {
  return (digits + Decimal::kWordDigits - 1) / Decimal::kWordDigits;
}

}  // namespace rutile::cop
