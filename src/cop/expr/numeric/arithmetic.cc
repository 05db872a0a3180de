// The arithmetic functions: +, -, *, /, DIV, %, ABS and unary minus.
#include <cmath>
#include <functional>

#include "cop/expr/signatures.h"

namespace rutile::cop {
namespace {

std::nullopt_t Overflow(const Function& call, std::string_view type, std::string_view operation) {
  return call.context().Fail(SqlError::OutOfRange(type, operation));
}

// --- Integers. They are computed in 128 bits, and the result is then checked for overflow.

Int128 WidenArgument(const Function& call, std::size_t index, Int bits) {
  return Widen(bits, call.argument_type(index));
}

bool HasUnsignedArgument(const Function& call) {
  return call.argument_type(0).is_unsigned || call.argument_type(1).is_unsigned;
}

std::optional<Int> FitInt(const Function& call, Int128 value, bool is_unsigned,
                          std::string_view operation) {
  const bool fits =
      is_unsigned ? value >= 0 && value <= UINT64_MAX : value >= INT64_MIN && value <= INT64_MAX;
  if (fits) return static_cast<Int>(value);
  return Overflow(call, is_unsigned ? "BIGINT UNSIGNED" : "BIGINT", operation);
}

std::optional<Int> PlusInt(const Function& call, const Int& a, const Int& b) {
  return FitInt(call, WidenArgument(call, 0, a) + WidenArgument(call, 1, b),
                HasUnsignedArgument(call), "a sum");
}

std::optional<Int> MinusInt(const Function& call, const Int& a, const Int& b) {
  const bool is_unsigned =
      HasUnsignedArgument(call) && !call.context().session().no_unsigned_subtraction();
  return FitInt(call, WidenArgument(call, 0, a) - WidenArgument(call, 1, b), is_unsigned,
                "a difference");
}

std::optional<Int> MultiplyInt(const Function& call, const Int& a, const Int& b) {
  return FitInt(call, Int128{a} * b, /*is_unsigned=*/false, "a product");
}

// As in TiDB, the bits of a negative factor are also treated as unsigned.
std::optional<Int> MultiplyUnsigned(const Function& call, const Int& a, const Int& b) {
  std::uint64_t product = 0;
  if (__builtin_mul_overflow(static_cast<std::uint64_t>(a), static_cast<std::uint64_t>(b),
                             &product)) {
    return Overflow(call, "BIGINT UNSIGNED", "a product");
  }
  return static_cast<Int>(product);
}

std::optional<Int> DivideInt(const Function& call, const Int& a, const Int& b) {
  if (b == 0) return call.context().HandleDivisionByZero();
  return FitInt(call, WidenArgument(call, 0, a) / WidenArgument(call, 1, b),
                HasUnsignedArgument(call), "a quotient");
}

std::optional<Int> ModInt(const Function& call, const Int& a, const Int& b) {
  if (b == 0) return call.context().HandleDivisionByZero();
  return static_cast<Int>(WidenArgument(call, 0, a) % WidenArgument(call, 1, b));
}

std::optional<Int> NegateInt(const Function& call, const Int& a) {
  return FitInt(call, -WidenArgument(call, 0, a), /*is_unsigned=*/false, "a negation");
}

std::optional<Int> AbsInt(const Function& call, const Int& a) {
  return a < 0 && !call.argument_type(0).is_unsigned ? NegateInt(call, a) : a;
}

// --- Reals.

template <class Operator>
std::optional<double> RealArithmetic(const Function& call, const double& a, const double& b) {
  const double value = Operator()(a, b);
  if (std::isfinite(value)) return value;
  return Overflow(call, "DOUBLE", "a computation");
}

std::optional<double> DivideReal(const Function& call, const double& a, const double& b) {
  if (b == 0) return call.context().HandleDivisionByZero();
  return RealArithmetic<std::divides<>>(call, a, b);
}

std::optional<double> ModReal(const Function& call, const double& a, const double& b) {
  if (b == 0) return call.context().HandleDivisionByZero();
  return std::fmod(a, b);
}

std::optional<double> AbsReal(const Function& /*call*/, const double& a) { return std::abs(a); }

// --- Decimals.

std::optional<Decimal> CheckDecimalOverflow(const Function& call, const Decimal::Outcome& outcome,
                                            std::string_view operation) {
  if (outcome.loss != Decimal::Loss::kOverflow) return outcome.value;
  return Overflow(call, "DECIMAL", operation);
}

std::optional<Decimal> PlusDecimal(const Function& call, const Decimal& a, const Decimal& b) {
  return CheckDecimalOverflow(call, Decimal::Add(a, b), "a sum");
}

std::optional<Decimal> MinusDecimal(const Function& call, const Decimal& a, const Decimal& b) {
  return CheckDecimalOverflow(call, Decimal::Add(a, -b), "a difference");
}

std::optional<Decimal> MultiplyDecimal(const Function& call, const Decimal& a, const Decimal& b) {
  return CheckDecimalOverflow(call, Decimal::Multiply(a, b), "a product");
}

std::optional<Decimal> Quotient(const Function& call, const Decimal& a, const Decimal& b) {
  if (b.is_zero()) return call.context().HandleDivisionByZero();
  const Decimal::Outcome quotient =
      Decimal::Divide(a, b, call.context().session().div_precision_increment);
  if (quotient.loss == Decimal::Loss::kTruncated) {
    call.context().HandleTruncation(SqlError::Truncated("DECIMAL", quotient.value.ToString()));
  }
  return CheckDecimalOverflow(call, quotient, "a quotient");
}

std::optional<Decimal> DivideDecimal(const Function& call, const Decimal& a, const Decimal& b) {
  const std::optional<Decimal> quotient = Quotient(call, a, b);
  if (!quotient || quotient->scale() >= call.type().scale) return quotient;
  return quotient->Rounded(call.type().scale);
}

std::optional<Int> DivideDecimalToInt(const Function& call, const Decimal& a, const Decimal& b) {
  const std::optional<Decimal> quotient = Quotient(call, a, b);
  if (!quotient) return std::nullopt;
  return FitInt(call, quotient->ToInteger(), HasUnsignedArgument(call), "a quotient");
}

std::optional<Decimal> ModDecimal(const Function& call, const Decimal& a, const Decimal& b) {
  if (b.is_zero()) return call.context().HandleDivisionByZero();
  return Decimal::Remainder(a, b);
}

std::optional<Decimal> AbsDecimal(const Function& /*call*/, const Decimal& a) {
  return a.is_negative() ? -a : a;
}

template <class T>
std::optional<T> Negate(const Function& /*call*/, const T& a) {
  return -a;
}

}  // namespace

void AddArithmetic(Signatures* all) {
  all->Add<Strict<PlusInt>>(tipb::PlusInt, "plus");
  all->Add<Strict<RealArithmetic<std::plus<>>>>(tipb::PlusReal, "plus");
  all->Add<Strict<PlusDecimal>>(tipb::PlusDecimal, "plus");
  all->Add<Strict<MinusInt>>(tipb::MinusInt, "minus");
  all->Add<Strict<RealArithmetic<std::minus<>>>>(tipb::MinusReal, "minus");
  all->Add<Strict<MinusDecimal>>(tipb::MinusDecimal, "minus");
  all->Add<Strict<MultiplyInt>>(tipb::MultiplyInt, "mul");
  all->Add<Strict<MultiplyUnsigned>>(tipb::MultiplyIntUnsigned, "mul");
  all->Add<Strict<RealArithmetic<std::multiplies<>>>>(tipb::MultiplyReal, "mul");
  all->Add<Strict<MultiplyDecimal>>(tipb::MultiplyDecimal, "mul");
  all->Add<Strict<DivideReal>>(tipb::DivideReal, "div");
  all->Add<Strict<DivideDecimal>>(tipb::DivideDecimal, "div");
  all->Add<Strict<DivideInt>>(tipb::IntDivideInt, "intdiv");
  all->Add<Strict<DivideDecimalToInt>>(tipb::IntDivideDecimal, "intdiv");
  for (const int id : {tipb::ModInt, tipb::ModIntUnsignedUnsigned, tipb::ModIntUnsignedSigned,
                       tipb::ModIntSignedUnsigned, tipb::ModIntSignedSigned}) {
    all->Add<Strict<ModInt>>(id, "mod");
  }
  all->Add<Strict<ModReal>>(tipb::ModReal, "mod");
  all->Add<Strict<ModDecimal>>(tipb::ModDecimal, "mod");
  all->Add<Strict<AbsInt>>(tipb::AbsInt, "abs");
  all->Add<Strict<AbsInt>>(tipb::AbsUInt, "abs");
  all->Add<Strict<AbsReal>>(tipb::AbsReal, "abs");
  all->Add<Strict<AbsDecimal>>(tipb::AbsDecimal, "abs");
  all->Add<Strict<NegateInt>>(tipb::UnaryMinusInt, "unaryminus");
  all->Add<Strict<Negate<double>>>(tipb::UnaryMinusReal, "unaryminus");
  all->Add<Strict<Negate<Decimal>>>(tipb::UnaryMinusDecimal, "unaryminus");
}

}  // namespace rutile::cop
