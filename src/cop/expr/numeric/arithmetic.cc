// The arithmetic functions: +, -, *, /, DIV, %, ABS and unary minus.
#include <fmt/core.h>

#include <cmath>
#include <functional>

#include "cop/expr/signatures.h"

namespace rutile::cop {
namespace {

// Fails the statement. The message has the values of the operands where TiDB's has the names of
// their columns, which are not in the request.
template <class T>
std::nullopt_t Overflow(const Function& call, std::string_view type, const T& a,
                        std::string_view operation, const T& b) {
  return call.context().Fail(
      SqlError::OutOfRange(type, fmt::format("({} {} {})", a, operation, b)));
}

// --- Integers. They are computed in 128 bits, and the result is then checked for overflow.

struct IntOperands {
  IntOperands(const Function& call, Int left, Int right)
      : a(Widen(left, call.argument_type(0))), b(Widen(right, call.argument_type(1))) {}

  Int128 a;
  Int128 b;
};

bool HasUnsignedArgument(const Function& call) {
  return call.argument_type(0).is_unsigned || call.argument_type(1).is_unsigned;
}

bool FitsBigInt(Int128 value, bool is_unsigned) {
  return is_unsigned ? value >= 0 && value <= UINT64_MAX : value >= INT64_MIN && value <= INT64_MAX;
}

std::string_view BigIntName(bool is_unsigned) { return is_unsigned ? "BIGINT UNSIGNED" : "BIGINT"; }

std::optional<Int> PlusInt(const Function& call, const Int& left, const Int& right) {
  const auto [a, b] = IntOperands(call, left, right);
  const bool is_unsigned = HasUnsignedArgument(call);
  if (FitsBigInt(a + b, is_unsigned)) return static_cast<Int>(a + b);
  return Overflow(call, BigIntName(is_unsigned), a, "+", b);
}

// TiDB does not send the SQL mode, but NO_UNSIGNED_SUBTRACTION makes the result type signed.
std::optional<Int> MinusInt(const Function& call, const Int& left, const Int& right) {
  const auto [a, b] = IntOperands(call, left, right);
  const bool is_unsigned = HasUnsignedArgument(call) && call.type().is_unsigned;
  if (FitsBigInt(a - b, is_unsigned)) return static_cast<Int>(a - b);
  return Overflow(call, BigIntName(is_unsigned), a, "-", b);
}

// Multiplies as `Word`. As in TiDB, an unsigned product also treats a negative factor as unsigned.
template <class Word>
std::optional<Int> MultiplyInt(const Function& call, const Int& left, const Int& right) {
  Word product = 0;
  if (!__builtin_mul_overflow(static_cast<Word>(left), static_cast<Word>(right), &product)) {
    return static_cast<Int>(product);
  }
  const auto [a, b] = IntOperands(call, left, right);
  return Overflow(call, BigIntName(std::is_unsigned_v<Word>), a, "*", b);
}

// As in TiKV, DIV and % of integers, and % of reals, do not report a division by zero.
std::optional<Int> DivideInt(const Function& call, const Int& left, const Int& right) {
  if (right == 0) return std::nullopt;
  const auto [a, b] = IntOperands(call, left, right);
  const bool is_unsigned = HasUnsignedArgument(call);
  if (FitsBigInt(a / b, is_unsigned)) return static_cast<Int>(a / b);
  return call.context().Fail(
      SqlError::OutOfRange(BigIntName(is_unsigned), fmt::format("({}, {})", a, b)));
}

std::optional<Int> ModInt(const Function& call, const Int& left, const Int& right) {
  if (right == 0) return std::nullopt;
  const auto [a, b] = IntOperands(call, left, right);
  return static_cast<Int>(a % b);
}

std::optional<Int> NegateInt(const Function& call, const Int& bits) {
  const Int128 a = Widen(bits, call.argument_type(0));
  if (FitsBigInt(-a, /*is_unsigned=*/false)) return static_cast<Int>(-a);
  return call.context().Fail(SqlError::OutOfRange("BIGINT", fmt::format("-{}", a)));
}

std::optional<Int> AbsInt(const Function& call, const Int& a) {
  if (call.argument_type(0).is_unsigned) return a;
  if (a != INT64_MIN) return std::abs(a);
  return call.context().Fail(SqlError::OutOfRange("BIGINT", fmt::format("abs({})", a)));
}

// --- Reals.

template <class Operator, char kSymbol>
std::optional<double> RealArithmetic(const Function& call, const double& a, const double& b) {
  const double value = Operator()(a, b);
  if (std::isfinite(value)) return value;
  return Overflow(call, "DOUBLE", a, std::string(1, kSymbol), b);
}

std::optional<double> DivideReal(const Function& call, const double& a, const double& b) {
  if (b == 0) return call.context().HandleDivisionByZero();
  if (std::isfinite(a / b)) return a / b;
  return call.context().HandleTruncation(
      SqlError::OutOfRange("DOUBLE", fmt::format("{} / {}", a, b)));
}

std::optional<double> ModReal(const Function& /*call*/, const double& a, const double& b) {
  if (b == 0) return std::nullopt;
  return std::fmod(a, b);
}

std::optional<double> AbsReal(const Function& /*call*/, const double& a) { return std::abs(a); }

// --- Decimals.

// Returns the outcome of an operation on `a` and `b`, or fails if it has overflowed.
std::optional<Decimal> CheckDecimal(const Function& call, const Decimal::Outcome& outcome,
                                    const Decimal& a, std::string_view operation,
                                    const Decimal& b) {
  if (outcome.loss != Decimal::Loss::kOverflow) return outcome.value;
  return Overflow(call, "DECIMAL", a.ToDisplayString(), operation, b.ToDisplayString());
}

// As in TiKV, operands that cancel out give a zero that has fractional digits only for display.
Decimal CanceledOut(const Decimal& zero) { return Decimal().WithResultScale(zero.result_scale()); }

std::optional<Decimal> PlusDecimal(const Function& call, const Decimal& a, const Decimal& b) {
  const Decimal::Outcome sum = Decimal::Add(a, b);
  if (a.is_negative() != b.is_negative() && sum.value.is_zero()) return CanceledOut(sum.value);
  return CheckDecimal(call, sum, a, "+", b);
}

std::optional<Decimal> MinusDecimal(const Function& call, const Decimal& a, const Decimal& b) {
  const Decimal::Outcome difference = Decimal::Add(a, -b);
  if (difference.value.is_zero()) return CanceledOut(difference.value);
  return CheckDecimal(call, difference, a, "-", b);
}

std::optional<Decimal> MultiplyDecimal(const Function& call, const Decimal& a, const Decimal& b) {
  return CheckDecimal(call, Decimal::Multiply(a, b), a, "*", b);
}

std::optional<Decimal> DivideDecimal(const Function& call, const Decimal& a, const Decimal& b) {
  if (b.AsOperand().is_zero()) return call.context().HandleDivisionByZero();
  const Decimal::Outcome quotient =
      Decimal::Divide(a, b, call.context().session().div_precision_increment);
  if (quotient.loss == Decimal::Loss::kTruncated) {
    call.context().HandleTruncation(SqlError::DataTruncated());
  }
  return CheckDecimal(call, quotient, a, "/", b);
}

std::optional<Int> DivideDecimalToInt(const Function& call, const Decimal& a, const Decimal& b) {
  const std::optional<Decimal> quotient = DivideDecimal(call, a, b);
  if (!quotient) return std::nullopt;
  const Int128 whole = quotient->ToInteger();
  const bool is_unsigned = HasUnsignedArgument(call);
  if (FitsBigInt(whole, is_unsigned)) return static_cast<Int>(whole);
  return Overflow(call, BigIntName(is_unsigned), a.ToDisplayString(), "DIV", b.ToDisplayString());
}

std::optional<Decimal> ModDecimal(const Function& call, const Decimal& a, const Decimal& b) {
  if (b.AsOperand().is_zero()) return call.context().HandleDivisionByZero();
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
  all->Add<Strict<RealArithmetic<std::plus<>, '+'>>>(tipb::PlusReal, "plus");
  all->Add<Strict<PlusDecimal>>(tipb::PlusDecimal, "plus");
  all->Add<Strict<MinusInt>>(tipb::MinusInt, "minus");
  all->Add<Strict<RealArithmetic<std::minus<>, '-'>>>(tipb::MinusReal, "minus");
  all->Add<Strict<MinusDecimal>>(tipb::MinusDecimal, "minus");
  all->Add<Strict<MultiplyInt<Int>>>(tipb::MultiplyInt, "mul");
  all->Add<Strict<MultiplyInt<std::uint64_t>>>(tipb::MultiplyIntUnsigned, "mul");
  all->Add<Strict<RealArithmetic<std::multiplies<>, '*'>>>(tipb::MultiplyReal, "mul");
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
