// The logical functions (AND, OR, XOR, NOT, IS NULL, IS TRUE, IS FALSE) and the bitwise operators.
#include <functional>

#include "cop/expr/signatures.h"

namespace rutile::cop {
namespace {

// Implements AND, which a false argument decides, and OR, which a true argument decides. The second
// argument is evaluated only for the rows that the first has not decided.
template <bool kDeciding>
class ShortCircuit final : public Function {
 public:
  using Value = Int;
  using Function::Function;
  static std::optional<EvalType> ArgumentType(std::size_t /*index*/, std::size_t count) {
    return count == 2 ? std::optional(EvalType::kInt) : std::nullopt;
  }
  static ArgumentRole RoleOf(std::size_t /*index*/, std::size_t /*count*/) {
    return ArgumentRole::kCondition;
  }

 private:
  void Compute(const Batch& batch, Rows rows, Column& result) override {
    pending_rows_.assign(rows.begin(), rows.end());
    for (const std::uint32_t row : rows) result.Set(row, BoolToInt(!kDeciding));
    for (const ExpressionPtr& argument : arguments()) {
      const Column& truths = argument->Evaluate(batch, pending_rows_);
      std::erase_if(pending_rows_, [&](std::uint32_t row) {
        const bool decides = !truths.is_null(row) && (truths.values<Int>()[row] != 0) == kDeciding;
        if (decides) result.Set(row, BoolToInt(kDeciding));
        if (truths.is_null(row)) result.SetNull(row);
        return decides;
      });
    }
  }

  std::vector<std::uint32_t> pending_rows_;
};

// A result in SQL's three-valued logic.
enum class Ternary : std::uint8_t { kFalse, kTrue, kNull };

// A predicate that is defined by its results for NULL, for zero and for any other value.
template <class T, Ternary kIfNull, Ternary kIfZero, Ternary kIfNonzero>
class UnaryPredicate final : public Function {
 public:
  using Value = Int;
  using Function::Function;
  static std::optional<EvalType> ArgumentType(std::size_t /*index*/, std::size_t count) {
    return count == 1 ? std::optional(EvalTypeOf<T>()) : std::nullopt;
  }

 private:
  void Compute(const Batch& batch, Rows rows, Column& result) override {
    const Column& in = arguments()[0]->Evaluate(batch, rows);
    const std::vector<T>& values = in.values<T>();
    for (const std::uint32_t row : rows) {
      Ternary outcome = kIfNull;
      if (!in.is_null(row)) outcome = kIfNonzero;
      if (kIfZero != kIfNonzero && !in.is_null(row) && !IsTrue(values[row])) outcome = kIfZero;
      result.Set(row, outcome == Ternary::kNull
                          ? std::nullopt
                          : std::optional(BoolToInt(outcome == Ternary::kTrue)));
    }
  }
};

template <class T>
using IsNull = UnaryPredicate<T, Ternary::kTrue, Ternary::kFalse, Ternary::kFalse>;

// Registers a predicate for integers, reals and decimals, whose signature ids are consecutive.
template <Ternary kIfNull, Ternary kIfZero, Ternary kIfNonzero>
void AddNumericPredicates(int int_signature, std::string_view function, Signatures* all) {
  all->Add<UnaryPredicate<Int, kIfNull, kIfZero, kIfNonzero>>(int_signature, function);
  all->Add<UnaryPredicate<double, kIfNull, kIfZero, kIfNonzero>>(int_signature + 1, function);
  all->Add<UnaryPredicate<Decimal, kIfNull, kIfZero, kIfNonzero>>(int_signature + 2, function);
}

template <class T>
using Not = UnaryPredicate<T, Ternary::kNull, Ternary::kTrue, Ternary::kFalse>;

std::optional<Int> DifferInTruth(const Function& /*call*/, const Int& a, const Int& b) {
  return BoolToInt(IsTrue(a) != IsTrue(b));
}

class Xor final : public Strict<DifferInTruth> {
 public:
  using Strict::Strict;
  static ArgumentRole RoleOf(std::size_t /*index*/, std::size_t /*count*/) {
    return ArgumentRole::kCondition;
  }
};

template <class Operator>
std::optional<Int> Bitwise(const Function& /*call*/, const Int& a, const Int& b) {
  return Operator()(a, b);
}

std::optional<Int> Invert(const Function& /*call*/, const Int& bits) { return ~bits; }

template <bool kLeft>
std::optional<Int> Shift(const Function& /*call*/, const Int& bits, const Int& by) {
  if (static_cast<std::uint64_t>(by) >= 64) return 0;
  const auto shifted = static_cast<std::uint64_t>(bits);
  return static_cast<Int>(kLeft ? shifted << by : shifted >> by);
}

}  // namespace

void AddLogic(Signatures* all) {
  all->Add<ShortCircuit<false>>(tipb::LogicalAnd, "and");
  all->Add<ShortCircuit<true>>(tipb::LogicalOr, "or");
  all->Add<Xor>(tipb::LogicalXor, "xor");
  all->Add<Not<Int>>(tipb::UnaryNotInt, "not");
  all->Add<Not<double>>(tipb::UnaryNotReal, "not");
  all->Add<Not<Decimal>>(tipb::UnaryNotDecimal, "not");

  all->Add<IsNull<Int>>(tipb::IntIsNull, "isnull");
  all->Add<IsNull<double>>(tipb::RealIsNull, "isnull");
  all->Add<IsNull<Decimal>>(tipb::DecimalIsNull, "isnull");
  all->Add<IsNull<StringRef>>(tipb::StringIsNull, "isnull");
  all->Add<IsNull<DateTime>>(tipb::TimeIsNull, "isnull");
  all->Add<IsNull<Duration>>(tipb::DurationIsNull, "isnull");
  all->Add<IsNull<Vector>>(tipb::VectorFloat32IsNull, "isnull");
  AddNumericPredicates<Ternary::kFalse, Ternary::kFalse, Ternary::kTrue>(tipb::IntIsTrue, "istrue",
                                                                         all);
  AddNumericPredicates<Ternary::kNull, Ternary::kFalse, Ternary::kTrue>(tipb::IntIsTrueWithNull,
                                                                        "istrue_with_null", all);
  AddNumericPredicates<Ternary::kFalse, Ternary::kTrue, Ternary::kFalse>(tipb::IntIsFalse,
                                                                         "isfalse", all);
  AddNumericPredicates<Ternary::kNull, Ternary::kTrue, Ternary::kFalse>(tipb::IntIsFalseWithNull,
                                                                        "isfalse", all);

  all->Add<Strict<Bitwise<std::bit_and<>>>>(tipb::BitAndSig, "bitand");
  all->Add<Strict<Bitwise<std::bit_or<>>>>(tipb::BitOrSig, "bitor");
  all->Add<Strict<Bitwise<std::bit_xor<>>>>(tipb::BitXorSig, "bitxor");
  all->Add<Strict<Invert>>(tipb::BitNegSig, "bitneg");
  all->Add<Strict<Shift<true>>>(tipb::LeftShift, "leftshift");
  all->Add<Strict<Shift<false>>>(tipb::RightShift, "rightshift");
}

}  // namespace rutile::cop
