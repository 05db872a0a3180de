// AND, OR, XOR, NOT, IS NULL, IS TRUE, IS FALSE, and the operators on bits.
#include <functional>

#include "cop/expr/signatures.h"

namespace rutile::cop {
namespace {

// AND is decided by an argument that is false, OR by one that is true. The second argument is
// computed only where the first has not decided.
template <bool kDeciding>
class Junction final : public Function {
 public:
  using Value = Int;
  using Function::Function;
  static std::optional<Kind> Argument(std::size_t /*place*/, std::size_t count) {
    return count == 2 ? std::optional(Kind::kInt) : std::nullopt;
  }

 private:
  void Compute(const Batch& batch, Rows rows, Column& result) override {
    open_.assign(rows.begin(), rows.end());
    for (const std::uint32_t row : rows) result.Set(row, Truth(!kDeciding));
    for (const ExpressionPtr& argument : arguments()) {
      const Column& truths = argument->Evaluate(batch, open_);
      std::erase_if(open_, [&](std::uint32_t row) {
        const bool decides = !truths.is_null(row) && (truths.values<Int>()[row] != 0) == kDeciding;
        if (decides) result.Set(row, Truth(kDeciding));
        if (truths.is_null(row)) result.SetNull(row);
        return decides;
      });
    }
  }

  std::vector<std::uint32_t> open_;
};

// What a test says of NULL, of zero, and of any other value.
enum class Says : std::uint8_t { kNo, kYes, kNull };

template <class T, Says kOfNull, Says kOfZero, Says kOfOthers>
class Test final : public Function {
 public:
  using Value = Int;
  using Function::Function;
  static std::optional<Kind> Argument(std::size_t /*place*/, std::size_t count) {
    return count == 1 ? std::optional(KindOf<T>()) : std::nullopt;
  }

 private:
  void Compute(const Batch& batch, Rows rows, Column& result) override {
    const Column& in = arguments()[0]->Evaluate(batch, rows);
    const std::vector<T>& values = in.values<T>();
    for (const std::uint32_t row : rows) {
      Says says = kOfNull;
      if (!in.is_null(row)) says = kOfOthers;
      if (kOfZero != kOfOthers && !in.is_null(row) && values[row] == T()) says = kOfZero;
      result.Set(row,
                 says == Says::kNull ? std::nullopt : std::optional(Truth(says == Says::kYes)));
    }
  }
};

template <class T>
using IsNull = Test<T, Says::kYes, Says::kNo, Says::kNo>;

// Of an integer, a real and a decimal, which are numbered in this order.
template <Says kOfNull, Says kOfZero, Says kOfOthers>
void AddTests(int of_int, std::string_view function, Signatures* all) {
  all->Add<Test<Int, kOfNull, kOfZero, kOfOthers>>(of_int, function);
  all->Add<Test<double, kOfNull, kOfZero, kOfOthers>>(of_int + 1, function);
  all->Add<Test<Decimal, kOfNull, kOfZero, kOfOthers>>(of_int + 2, function);
}

template <class T>
using Not = Test<T, Says::kNull, Says::kYes, Says::kNo>;

std::optional<Int> Xor(const Function& /*call*/, const Int& a, const Int& b) {
  return Truth((a != 0) != (b != 0));
}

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
  all->Add<Junction<false>>(tipb::LogicalAnd, "and");
  all->Add<Junction<true>>(tipb::LogicalOr, "or");
  all->Add<Binary<Xor>>(tipb::LogicalXor, "xor");
  all->Add<Not<Int>>(tipb::UnaryNotInt, "not");
  all->Add<Not<double>>(tipb::UnaryNotReal, "not");
  all->Add<Not<Decimal>>(tipb::UnaryNotDecimal, "not");

  all->Add<IsNull<Int>>(tipb::IntIsNull, "isnull");
  all->Add<IsNull<double>>(tipb::RealIsNull, "isnull");
  all->Add<IsNull<Decimal>>(tipb::DecimalIsNull, "isnull");
  all->Add<IsNull<Text>>(tipb::StringIsNull, "isnull");
  all->Add<IsNull<DateTime>>(tipb::TimeIsNull, "isnull");
  all->Add<IsNull<Duration>>(tipb::DurationIsNull, "isnull");
  AddTests<Says::kNo, Says::kNo, Says::kYes>(tipb::IntIsTrue, "istrue", all);
  AddTests<Says::kNull, Says::kNo, Says::kYes>(tipb::IntIsTrueWithNull, "istrue_with_null", all);
  AddTests<Says::kNo, Says::kYes, Says::kNo>(tipb::IntIsFalse, "isfalse", all);
  AddTests<Says::kNull, Says::kYes, Says::kNo>(tipb::IntIsFalseWithNull, "isfalse", all);

  all->Add<Binary<Bitwise<std::bit_and<>>>>(tipb::BitAndSig, "bitand");
  all->Add<Binary<Bitwise<std::bit_or<>>>>(tipb::BitOrSig, "bitor");
  all->Add<Binary<Bitwise<std::bit_xor<>>>>(tipb::BitXorSig, "bitxor");
  all->Add<Unary<Invert>>(tipb::BitNegSig, "bitneg");
  all->Add<Binary<Shift<true>>>(tipb::LeftShift, "leftshift");
  all->Add<Binary<Shift<false>>>(tipb::RightShift, "rightshift");
}

}  // namespace rutile::cop
