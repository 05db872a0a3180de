// The mathematical functions: rounding, powers, logarithms, trigonometry and RAND with a seed.
// Like TiKV, they use the C library, whose last digits can differ from those of TiDB.
#include <fmt/core.h>

#include <cmath>
#include <numbers>

#include "cop/expr/cast/number_text.h"
#include "cop/expr/signatures.h"

namespace rutile::cop {
namespace {

// --- CEIL, FLOOR and ROUND.

enum class Rounding : std::uint8_t { kDown, kNearest, kUp };

std::optional<Int> RoundInt(const Function& /*call*/, const Int& number) { return number; }

std::optional<Decimal> RoundIntToDecimal(const Function& call, const Int& bits) {
  return Decimal(Widen(bits, call.argument_type(0)));
}

// Ties are rounded to even.
template <Rounding kRounding>
std::optional<double> RoundReal(const Function& /*call*/, const double& real) {
  if (kRounding == Rounding::kNearest) return std::nearbyint(real);
  return kRounding == Rounding::kUp ? std::ceil(real) : std::floor(real);
}

// Ties are rounded away from zero.
template <Rounding kRounding>
std::optional<Decimal> RoundDecimal(const Function& /*call*/, const Decimal& number) {
  if (kRounding == Rounding::kNearest) return number.Rounded(0);
  const Decimal whole = number.Truncated(0);
  const bool is_toward_zero = number.is_negative() == (kRounding == Rounding::kUp);
  if (is_toward_zero || whole == number) return whole;
  // A number with a fraction has too few integer digits to overflow.
  return Decimal::Add(whole, Decimal(number.is_negative() ? -1 : 1)).value;
}

// TiDB chooses this for types of at most 18 integer digits, but an expression can exceed its type.
template <Rounding kRounding>
std::optional<Int> RoundDecimalToInt(const Function& call, const Decimal& number) {
  const Int128 whole = RoundDecimal<kRounding>(call, number.AsOperand())->ToInteger();
  if (whole >= INT64_MIN && whole <= INT64_MAX) return static_cast<Int>(whole);
  return call.context().Fail(SqlError::OutOfRange("BIGINT", number.ToString()));
}

std::optional<Int> SignOfReal(const Function& /*call*/, const double& real) {
  return BoolToInt(real > 0) - BoolToInt(real < 0);
}

// --- Powers and logarithms.

std::optional<double> Exponential(const Function& call, const double& x) {
  const double value = std::exp(x);
  if (std::isfinite(value)) return value;
  return call.context().Fail(SqlError::OutOfRange("DOUBLE", fmt::format("exp({})", FormatReal(x))));
}

std::optional<double> RaiseToPower(const Function& call, const double& base,
                                   const double& exponent) {
  const double value = std::pow(base, exponent);
  if (std::isnan(value)) return std::nullopt;
  if (std::isfinite(value)) return value;
  return call.context().Fail(SqlError::OutOfRange(
      "DOUBLE", fmt::format("pow({}, {})", FormatReal(base), FormatReal(exponent))));
}

// The result is NULL outside the domain of the function, without a warning.
template <double (*kFunction)(double)>
std::optional<double> WhereDefined(const Function& /*call*/, const double& x) {
  const double value = kFunction(x);
  return std::isfinite(value) ? std::optional(value) : std::nullopt;
}

std::optional<double> LogarithmToBase(const Function& /*call*/, const double& base,
                                      const double& x) {
  if (base <= 0 || base == 1 || x <= 0) return std::nullopt;
  return std::log(x) / std::log(base);
}

// --- Trigonometry.

std::optional<double> Pi(const Function& /*call*/) { return std::numbers::pi; }

std::optional<double> ToRadians(const Function& /*call*/, const double& degrees) {
  return degrees * (std::numbers::pi / 180);
}

std::optional<double> ToDegrees(const Function& call, const double& radians) {
  const double value = radians * (180 / std::numbers::pi);
  if (std::isfinite(value)) return value;
  return call.context().Fail(SqlError::OutOfRange("DOUBLE", fmt::format("degrees({})", radians)));
}

std::optional<double> AngleOfPoint(const Function& /*call*/, const double& y, const double& x) {
  return std::atan2(y, x);
}

std::optional<double> Cotangent(const Function& call, const double& x) {
  const double value = 1 / std::tan(x);
  if (std::isfinite(value)) return value;
  return call.context().Fail(SqlError::OutOfRange("DOUBLE", fmt::format("cot({})", FormatReal(x))));
}

// Implements RAND with a seed that is not a constant. Each row reseeds MySQL's generator and takes
// its first number. A NULL seed counts as zero.
class SeededRand final : public Function {
 public:
  using Value = double;
  using Function::Function;
  static std::optional<EvalType> ArgumentType(std::size_t /*index*/, std::size_t count) {
    return count == 1 ? std::optional(EvalType::kInt) : std::nullopt;
  }

 private:
  static double FirstNumber(std::uint32_t seed) {
    constexpr std::uint32_t kModulus = (1U << 30) - 1;
    const std::uint32_t first = (seed * 0x10001U + 55555555U) % kModulus;
    const std::uint32_t second = seed * 0x10000001U % kModulus;
    return static_cast<double>((3 * first + second) % kModulus) / kModulus;
  }

  void Compute(const Batch& batch, Rows rows, Column& result) override {
    const Column& seeds = arguments()[0]->Evaluate(batch, rows);
    for (const std::uint32_t row : rows) {
      const Int seed = seeds.is_null(row) ? 0 : seeds.values<Int>()[row];
      result.Set(row, FirstNumber(static_cast<std::uint32_t>(seed)));
    }
  }
};

}  // namespace

void AddMath(Signatures* all) {
  all->Add<Strict<RoundInt>>(tipb::CeilIntToInt, "ceil");
  all->Add<Strict<RoundIntToDecimal>>(tipb::CeilIntToDec, "ceil");
  all->Add<Strict<RoundReal<Rounding::kUp>>>(tipb::CeilReal, "ceil");
  all->Add<Strict<RoundDecimal<Rounding::kUp>>>(tipb::CeilDecToDec, "ceil");
  all->Add<Strict<RoundDecimalToInt<Rounding::kUp>>>(tipb::CeilDecToInt, "ceil");
  all->Add<Strict<RoundInt>>(tipb::FloorIntToInt, "floor");
  all->Add<Strict<RoundIntToDecimal>>(tipb::FloorIntToDec, "floor");
  all->Add<Strict<RoundReal<Rounding::kDown>>>(tipb::FloorReal, "floor");
  all->Add<Strict<RoundDecimal<Rounding::kDown>>>(tipb::FloorDecToDec, "floor");
  all->Add<Strict<RoundDecimalToInt<Rounding::kDown>>>(tipb::FloorDecToInt, "floor");
  all->Add<Strict<RoundInt>>(tipb::RoundInt, "round");
  all->Add<Strict<RoundReal<Rounding::kNearest>>>(tipb::RoundReal, "round");
  all->Add<Strict<RoundDecimal<Rounding::kNearest>>>(tipb::RoundDec, "round");
  all->Add<Strict<SignOfReal>>(tipb::Sign, "sign");

  all->Add<Strict<WhereDefined<std::sqrt>>>(tipb::Sqrt, "sqrt");
  all->Add<Strict<Exponential>>(tipb::Exp, "exp");
  all->Add<Strict<RaiseToPower>>(tipb::Pow, "pow");
  all->Add<Strict<WhereDefined<std::log>>>(tipb::Log1Arg, "log");
  all->Add<Strict<LogarithmToBase>>(tipb::Log2Args, "log");
  all->Add<Strict<WhereDefined<std::log2>>>(tipb::Log2, "log2");
  all->Add<Strict<WhereDefined<std::log10>>>(tipb::Log10, "log10");

  all->Add<Strict<Pi>>(tipb::PI, "pi");
  all->Add<Strict<ToRadians>>(tipb::Radians, "radians");
  all->Add<Strict<ToDegrees>>(tipb::Degrees, "degrees");
  all->Add<Strict<WhereDefined<std::sin>>>(tipb::Sin, "sin");
  all->Add<Strict<WhereDefined<std::cos>>>(tipb::Cos, "cos");
  all->Add<Strict<Cotangent>>(tipb::Cot, "cot");
  all->Add<Strict<WhereDefined<std::asin>>>(tipb::Asin, "asin");
  all->Add<Strict<WhereDefined<std::acos>>>(tipb::Acos, "acos");
  all->Add<Strict<WhereDefined<std::atan>>>(tipb::Atan1Arg, "atan");
  all->Add<Strict<AngleOfPoint>>(tipb::Atan2Args, "atan2");

  all->Add<SeededRand>(tipb::RandWithSeedFirstGen, "rand");
}

}  // namespace rutile::cop
