#include "cop/expr/numeric/go_math.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <numbers>

namespace rutile::cop::go_math {
namespace {

using std::numbers::pi;

// Evaluates a polynomial by Horner's rule. The coefficient of the highest power is first.
template <std::size_t kSize>
double Polynomial(double x, const std::array<double, kSize>& coefficients) {
  double sum = coefficients[0];
  for (std::size_t i = 1; i < kSize; ++i) sum = sum * x + coefficients[i];
  return sum;
}

// An angle as a number of quarter turns and a remainder of at most pi / 4 in either direction.
struct ReducedAngle {
  std::uint32_t quarters = 0;
  double remainder = 0;
};

// The parts of pi in ReduceAngle() are precise enough only below this.
constexpr double kMaxReducibleAngle = 0x1p29;

// Applies Cody and Waite's reduction to the magnitude of `x`.
ReducedAngle ReduceAngle(double x) {
  constexpr std::array kPartsOfQuarterPi = {7.85398125648498535156e-1, 3.77489470793079817668e-8,
                                            2.69515142907905952645e-15};
  ReducedAngle angle{.remainder = std::abs(x)};
  angle.quarters = (static_cast<std::uint32_t>(angle.remainder * (4 / pi)) + 1) / 2;
  for (const double part : kPartsOfQuarterPi) angle.remainder -= 2.0 * angle.quarters * part;
  return angle;
}

double SineOf(const ReducedAngle& angle) {
  constexpr std::array kSine = {1.58962301576546568060e-10, -2.50507477628578072866e-8,
                                2.75573136213857245213e-6,  -1.98412698295895385996e-4,
                                8.33333333332211858878e-3,  -1.66666666666666307295e-1};
  constexpr std::array kCosine = {-1.13585365213876817300e-11, 2.08757008419747316778e-9,
                                  -2.75573141792967388112e-7,  2.48015872888517045348e-5,
                                  -1.38888888888730564116e-3,  4.16666666666665929218e-2};
  const double x = angle.remainder;
  const double square = x * x;
  const double value = angle.quarters % 2 == 0
                           ? x + x * square * Polynomial(square, kSine)
                           : 1 - square / 2 + square * square * Polynomial(square, kCosine);
  return angle.quarters % 4 < 2 ? value : -value;
}

// REQUIRES: the magnitude of `x` is at most 0.66.
double AtanNearZero(double x) {
  constexpr std::array kNumerator = {-8.750608600031904122785e-1, -1.615753718733365076637e1,
                                     -7.500855792314704667340e1, -1.228866684490136173410e2,
                                     -6.485021904942025371773e1};
  constexpr std::array kDenominator = {1.0,
                                       2.485846490142306297962e1,
                                       1.650270098316988542046e2,
                                       4.328810604912902668951e2,
                                       4.853903996359136964868e2,
                                       1.945506571482613964425e2};
  const double square = x * x;
  return x * (square * Polynomial(square, kNumerator) / Polynomial(square, kDenominator)) + x;
}

// Extends an odd function: `value` is its result for the magnitude of `x`.
double WithSignOf(double x, double value) { return std::signbit(x) ? -value : value; }

}  // namespace

double Log(double x) {
  constexpr double kLn2High = 6.93147180369123816490e-1;
  constexpr double kLn2Low = 1.90821492927058770002e-10;
  constexpr std::array kOddTerms = {1.479819860511658591e-1, 1.818357216161805012e-1,
                                    2.857142874366239149e-1, 6.666666666666735130e-1};
  constexpr std::array kEvenTerms = {1.531383769920937332e-1, 2.222219843214978396e-1,
                                     3.999999999940941908e-1};
  if (!std::isfinite(x)) return x;
  // Write x as (1 + f) * 2^exponent, with 1 + f between sqrt(1/2) and sqrt(2).
  int exponent = 0;
  const double mantissa = std::frexp(x, &exponent);
  const bool is_low = mantissa <= std::numbers::sqrt2 / 2;
  const double f = (is_low ? 2 * mantissa : mantissa) - 1;
  if (is_low) --exponent;
  const double s = f / (2 + f);
  const double s2 = s * s;
  const double s4 = s2 * s2;
  const double series = s2 * Polynomial(s4, kOddTerms) + s4 * Polynomial(s4, kEvenTerms);
  const double half_square = f / 2 * f;
  const double correction = s * (half_square + series) + exponent * kLn2Low;
  return exponent * kLn2High - (half_square - correction - f);
}

double Log2(double x) {
  int exponent = 0;
  const double mantissa = std::frexp(x, &exponent);
  return mantissa == 0.5 ? exponent - 1 : Log(mantissa) * std::numbers::log2e + exponent;
}

double Log10(double x) { return Log(x) * std::numbers::log10e; }

double Exp(double x) {
  constexpr double kLn2High = 0.69314718055966295651160180568695068359375;
  constexpr double kLn2Low = 0.28235290563031577122588448175013436025525412068e-12;
  constexpr std::array kFactorials = {40320.0, 5040.0, 720.0, 120.0, 24.0, 6.0, 2.0, 1.0};
  if (std::isnan(x)) return x;
  const double exponent = std::nearbyint(x * std::numbers::log2e);
  // Go overflows slightly before the result does.
  if (exponent > 1023) return HUGE_VAL;
  if (exponent < -1075) return 0;
  // Compute e^r - 1 for a sixteenth of the remainder, and then double r four times.
  const double r = std::fma(-exponent, kLn2Low, std::fma(-exponent, kLn2High, x)) / 16;
  double excess = 0;
  for (const double factorial : kFactorials) excess = std::fma(excess, r, 1 / factorial);
  excess *= r;
  for (int i = 0; i < 3; ++i) excess *= excess + 2;
  return std::ldexp(std::fma(excess, excess + 2, 1), static_cast<int>(exponent));
}

double Pow(double base, double exponent) {
  if (base != 0 && exponent == 0.5) return std::sqrt(base);
  if (base != 0 && exponent == -0.5) return 1 / std::sqrt(base);
  double whole = 0;
  double fraction = std::modf(std::abs(exponent), &whole);
  // All these results are 0, 1, infinite or NaN.
  if (base == 0 || !std::isfinite(base) || !(whole < 0x1p63) || (base < 0 && fraction != 0)) {
    return std::pow(base, exponent);
  }
  if (fraction > 0.5) {
    fraction -= 1;
    whole += 1;
  }
  // Square and multiply. The binary exponents are kept apart, so that only the result can overflow.
  constexpr int kFarOutOfRange = 1 << 16;
  double power = fraction == 0 ? 1 : Exp(fraction * Log(base));
  int power_shift = 0;
  int square_shift = 0;
  double square = std::frexp(base, &square_shift);
  for (auto bits = static_cast<std::uint64_t>(whole); bits != 0; bits >>= 1) {
    if ((bits & 1) != 0) {
      power *= square;
      power_shift += square_shift;
    }
    int carry = 0;
    square = std::frexp(square * square, &carry);
    square_shift = std::clamp(2 * square_shift + carry, -kFarOutOfRange, kFarOutOfRange);
  }
  return exponent < 0 ? std::ldexp(1 / power, -power_shift) : std::ldexp(power, power_shift);
}

double Sin(double x) {
  return std::abs(x) < kMaxReducibleAngle ? WithSignOf(x, SineOf(ReduceAngle(x))) : std::sin(x);
}

double Cos(double x) {
  if (!(std::abs(x) < kMaxReducibleAngle)) return std::cos(x);
  ReducedAngle angle = ReduceAngle(x);
  ++angle.quarters;
  return SineOf(angle);
}

double Tan(double x) {
  constexpr std::array kNumerator = {-1.30936939181383777646e4, 1.15351664838587416140e6,
                                     -1.79565251976484877988e7};
  constexpr std::array kDenominator = {1.0, 1.36812963470692954678e4, -1.32089234440210967447e6,
                                       2.50083801823357915839e7, -5.38695755929454629881e7};
  if (!(std::abs(x) < kMaxReducibleAngle)) return std::tan(x);
  const ReducedAngle angle = ReduceAngle(x);
  double value = angle.remainder;
  if (const double square = value * value; square > 1e-14) {
    value += value * (square * Polynomial(square, kNumerator) / Polynomial(square, kDenominator));
  }
  return WithSignOf(x, angle.quarters % 2 == 0 ? value : -1 / value);
}

double Asin(double x) {
  const double sine = std::abs(x);
  const double cosine = std::sqrt(1 - sine * sine);
  return WithSignOf(x, sine > 0.7 ? pi / 2 - Atan(cosine / sine) : Atan(sine / cosine));
}

double Acos(double x) { return pi / 2 - Asin(x); }

double Atan(double x) {
  constexpr double kRestOfHalfPi = 6.123233995736765886130e-17;  // A double cannot hold these bits.
  constexpr double kTanOfThreeEighthsPi = 2.41421356237309504880;
  const double t = std::abs(x);
  if (t <= 0.66) return WithSignOf(x, AtanNearZero(t));
  return WithSignOf(x, t > kTanOfThreeEighthsPi
                           ? pi / 2 - AtanNearZero(1 / t) + kRestOfHalfPi
                           : pi / 4 + AtanNearZero((t - 1) / (t + 1)) + kRestOfHalfPi / 2);
}

double Atan2(double y, double x) {
  if (x == 0 || y == 0 || !std::isfinite(x) || !std::isfinite(y)) return std::atan2(y, x);
  const double angle = Atan(y / x);
  if (x > 0) return angle;
  return angle > 0 ? angle - pi : angle + pi;
}

}  // namespace rutile::cop::go_math
