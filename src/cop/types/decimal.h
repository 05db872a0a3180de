#pragma once

#include <array>
#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace rutile::cop {

// Holds every signed and unsigned integer of SQL, and their sums.
__extension__ using Wide = __int128;

// SQL's DECIMAL: a whole number and how many of its digits stand behind the point.
//
// The limits are MySQL's, which keeps nine words of nine digits, each on one side of the point. A
// result that needs more loses digits at the end, or overflows and becomes the greatest there is.
class Decimal {
 public:
  static constexpr int kWordDigits = 9;
  static constexpr int kWords = 9;
  static constexpr int kMaxScale = 30;  // Of a column.
  enum class Loss : std::uint8_t { kNone, kTruncated, kOverflow };
  using Limbs = std::array<std::uint64_t, 5>;  // The lowest first.
  struct Outcome;

  Decimal() = default;
  // coefficient / 10^scale.
  explicit Decimal(Wide coefficient, int scale = 0);
  Decimal(const Limbs& magnitude, bool is_negative, int scale);
  // Of the longest beginning that is a number, with or without an exponent. kTruncated: more
  // follows.
  static Outcome Parse(std::string_view text);
  // All digits nines.
  static Decimal Greatest(int digits, int scale);

  bool is_zero() const {
    return (magnitude_[0] | magnitude_[1] | magnitude_[2] | magnitude_[3] | magnitude_[4]) == 0;
  }
  bool is_negative() const { return is_negative_; }
  const Limbs& magnitude() const { return magnitude_; }
  int scale() const { return scale_; }
  // A quotient keeps more digits for further steps than it shows.
  int shown_scale() const { return shown_scale_; }
  int WholeDigits() const;

  Decimal operator-() const;
  static Outcome Add(const Decimal& a, const Decimal& b);
  static Outcome Multiply(const Decimal& a, const Decimal& b);
  // The same, in place, and faster for the usual: two that are small and have the same scale.
  Loss Increase(const Decimal& by);
  // These two require that `b` is not zero. A quotient shows `more_digits` more than `a`.
  static Outcome Divide(const Decimal& a, const Decimal& b, int more_digits);
  static Decimal Remainder(const Decimal& a, const Decimal& b);
  // With so many digits behind the point, as far as there is room; halves go away from zero.
  Decimal Rounded(int scale) const;
  Decimal Truncated(int scale) const;

  // Without the fraction. What has more than 64 bits comes as something that still has.
  Wide ToInteger() const;
  double ToDouble() const;
  std::string ToString() const;

  friend std::strong_ordering operator<=>(const Decimal& a, const Decimal& b);
  friend bool operator==(const Decimal& a, const Decimal& b) { return std::is_eq(a <=> b); }

 private:
  // The coefficient, where it leaves room for a sum.
  std::optional<Wide> Narrow() const;
  Decimal Rescaled(int scale, bool rounds) const;
  Decimal Showing(int scale) const;

  Limbs magnitude_ = {};
  bool is_negative_ = false;  // Never of zero.
  std::uint8_t scale_ = 0;
  std::uint8_t shown_scale_ = 0;
};

struct Decimal::Outcome {
  Decimal value = {};
  Loss loss = Loss::kNone;
};

// How many words so many digits take.
constexpr int WordsOf(int digits) {
  return (digits + Decimal::kWordDigits - 1) / Decimal::kWordDigits;
}

}  // namespace rutile::cop
