#include "cop/exec/aggregate.h"

#include <fmt/core.h>

#include <cmath>
#include <functional>
#include <optional>
#include <string>

namespace rutile::cop {
namespace {

// An aggregate that folds values of type `In` into a state. `Rule` provides:
//
//   State                         the state of one group
//   void Add(State&, value)       called for each value that is not NULL
//   optional<...> Result(State&)  the result of the group
template <class In, class Rule>
class FoldAggregate final : public Aggregate {
 public:
  FoldAggregate(FieldType type, ExpressionPtr argument, Context& context)
      : Aggregate(std::move(type), std::move(argument)),
        rule_{this->type(), this->argument().type(), context} {}

  void Add(const Column& values, Rows rows, Rows groups, std::size_t group_count) override {
    states_.resize(group_count);
    const std::vector<In>& in = values.values<In>();
    for (std::size_t i = 0; i < rows.size(); ++i) {
      if (!values.is_null(rows[i])) rule_.Add(states_[groups[i]], in[rows[i]]);
    }
  }

  void MoveTo(Column& results, Arena& /*arena*/) override {
    for (std::size_t group = 0; group < states_.size(); ++group) {
      results.Set(group, rule_.Result(states_[group]));
    }
    states_ = decltype(states_)();
  }

  std::size_t state_bytes() const override { return sizeof(typename Rule::State); }

 private:
  const Rule rule_;
  std::vector<typename Rule::State> states_;
};

struct RuleBase {
  const FieldType& type;
  const FieldType& argument;
  Context& context;

  std::nullopt_t Overflow(std::string_view type_name) const {
    return context.Fail(SqlError::OutOfRange(type_name, "a sum"));
  }
};

struct CountRule : RuleBase {
  using State = std::int64_t;
  template <class T>
  void Add(State& count, const T& /*value*/) const {
    ++count;
  }
  std::optional<std::int64_t> Result(State count) const { return count; }
};

// Sums integers into a DECIMAL. No region has enough rows to overflow an Int128.
struct IntSumRule : RuleBase {
  using State = std::optional<Int128>;
  void Add(State& sum, std::int64_t value) const { sum = sum.value_or(0) + Widen(value, argument); }
  std::optional<Decimal> Result(const State& sum) const {
    return sum ? std::optional(Decimal(*sum)) : std::nullopt;
  }
};

// Sums integers into a BIGINT, and fails if the sum does not fit.
struct NarrowIntSumRule : IntSumRule {
  std::optional<std::int64_t> Result(const State& sum) const {
    if (!sum) return std::nullopt;
    const auto bits = static_cast<std::int64_t>(*sum);
    if (Widen(bits, type) == *sum) return bits;
    return Overflow(type.is_unsigned ? "BIGINT UNSIGNED" : "BIGINT");
  }
};

struct RealSumRule : RuleBase {
  using State = std::optional<double>;
  void Add(State& sum, double value) const { sum = sum.value_or(0) + value; }
  State Result(const State& sum) const {
    return !sum || std::isfinite(*sum) ? sum : Overflow("DOUBLE");
  }
};

struct DecimalSumRule : RuleBase {
  using State = std::optional<Decimal>;
  void Add(State& sum, const Decimal& value) const {
    if (!sum) {
      sum = value;
    } else if (sum->AddInPlace(value) == Decimal::Loss::kOverflow) {
      Overflow("DECIMAL");
    }
  }
  State Result(const State& sum) const { return sum; }
};

template <class Operator, std::int64_t kIdentity>
struct BitRule : RuleBase {
  struct State {
    std::int64_t bits = kIdentity;
  };
  void Add(State& state, std::int64_t value) const { state.bits = Operator()(state.bits, value); }
  std::optional<std::int64_t> Result(const State& state) const { return state.bits; }
};

// A copy of a value that owns the bytes that the value views.
template <ByteView T>
class OwnedValue {
 public:
  explicit OwnedValue(const T& value) : original_(value), bytes_(BytesOf(value)) {}
  T get() const { return WithBytes(original_, bytes_); }

 private:
  T original_;  // Its own bytes may be gone.
  std::string bytes_;
};

template <class T>
struct StoredValueOf {
  using Type = T;
};
template <ByteView T>
struct StoredValueOf<T> {
  using Type = OwnedValue<T>;
};

// Unlike ORDER BY, MIN and MAX compare the values of these types by their names.
bool HasNamedValues(const FieldType& type) {
  return type.sql == SqlType::kEnum || type.sql == SqlType::kSet;
}

// Implements MIN, MAX and FIRST, which all keep one input value for each group.
template <class T>
class ExtremumAggregate final : public Aggregate {
 public:
  ExtremumAggregate(FieldType type, ExpressionPtr argument, tipb::ExprType which, Context& context)
      : Aggregate(std::move(type), std::move(argument)),
        which_(which),
        context_(context),
        strings_(context.memory()) {}

  void Add(const Column& values, Rows rows, Rows groups, std::size_t group_count) override {
    states_.resize(group_count);
    const std::vector<T>& in = values.values<T>();
    [[maybe_unused]] const std::size_t name_bytes = argument().type().max_string_bytes();
    for (std::size_t i = 0; i < rows.size(); ++i) {
      State& state = states_[groups[i]];
      const bool is_first = !std::exchange(state.has_rows, true);
      if (values.is_null(rows[i]) || (which_ == tipb::First && !is_first)) continue;
      const T& value = in[rows[i]];
      if constexpr (ByteView<T>) {
        const std::size_t old_bytes = state.value ? BytesOf(state.value->get()).size() : 0;
        if (!context_.CheckTimeAfter(old_bytes)) return;
        if (state.value && !IsBetter(value, state.value->get())) continue;
        if (!strings_.Grow(BytesOf(value).size())) return;
        strings_.Shrink(old_bytes);
      } else if (state.value) {
        if (name_bytes > 0 && !context_.CheckTimeAfter(name_bytes)) return;
        if (!IsBetter(value, *state.value)) continue;
      }
      state.value.emplace(value);
    }
  }

  void MoveTo(Column& results, Arena& arena) override {
    for (std::size_t group = 0; group < states_.size(); ++group) {
      const std::optional<StoredValue>& value = states_[group].value;
      if constexpr (ByteView<T>) {
        if (value) results.Set(group, arena.Copy(value->get()));
      } else {
        results.Set(group, value);
      }
    }
    states_ = decltype(states_)();
    strings_.Reset();
  }

  std::size_t state_bytes() const override { return sizeof(State); }
  std::size_t string_bytes() const override { return strings_.bytes(); }

 private:
  using StoredValue = typename StoredValueOf<T>::Type;
  struct State {
    bool has_rows = false;
    std::optional<StoredValue> value = {};
  };

  std::partial_ordering CompareInputs(const T& a, const T& b) const {
    const FieldType& argument_type = argument().type();
    if constexpr (std::is_same_v<T, std::int64_t>) {
      const auto name = [&argument_type](T number) {
        return argument_type.HybridToString(static_cast<std::uint64_t>(number));
      };
      if (a != b && HasNamedValues(argument_type)) {
        return argument_type.collation.Compare(name(a), name(b));
      }
    }
    return CompareValues(a, b, argument_type);
  }

  bool IsBetter(const T& value, const T& kept) const {
    const std::partial_ordering order = CompareInputs(value, kept);
    return which_ == tipb::Min ? std::is_lt(order) : std::is_gt(order);
  }

  const tipb::ExprType which_;
  Context& context_;
  Reservation strings_;
  std::vector<State> states_;
};

using AggregatePtr = std::unique_ptr<Aggregate>;

// Calls `make` with a value of the C++ type that represents `eval_type`.
template <class Make>
AggregatePtr DispatchOnEvalType(EvalType eval_type, Make make) {
  return Column(eval_type).WithValues(
      [&]<class T>(const std::vector<T>&) -> AggregatePtr { return make(T()); });
}

template <class In, class Rule>
Result<AggregatePtr> BuildFold(FieldType type, const tipb::Expr& argument,
                               ExpressionBuilder& builder) {
  RUTILE_ASSIGN_OR_RETURN(ExpressionPtr built, builder.BuildAs(argument, EvalTypeOf<In>()));
  return AggregatePtr(std::make_unique<FoldAggregate<In, Rule>>(std::move(type), std::move(built),
                                                                builder.context()));
}

Result<AggregatePtr> BuildCount(const tipb::Expr& argument, ExpressionBuilder& builder) {
  RUTILE_ASSIGN_OR_RETURN(ExpressionPtr built, builder.Build(argument));
  const EvalType eval_type = built->type().eval_type;
  return DispatchOnEvalType(eval_type, [&]<class T>(const T&) {
    return std::make_unique<FoldAggregate<T, CountRule>>(FieldType::Of(EvalType::kInt),
                                                         std::move(built), builder.context());
  });
}

Result<AggregatePtr> BuildSum(const FieldType& type, const tipb::Expr& argument,
                              ExpressionBuilder& builder) {
  RUTILE_ASSIGN_OR_RETURN(const FieldType argument_type, FieldType::Of(argument.field_type()));
  switch (type.eval_type) {
    case EvalType::kInt: return BuildFold<std::int64_t, NarrowIntSumRule>(type, argument, builder);
    case EvalType::kReal: return BuildFold<double, RealSumRule>(type, argument, builder);
    case EvalType::kDecimal:
      return argument_type.eval_type == EvalType::kInt
                 ? BuildFold<std::int64_t, IntSumRule>(type, argument, builder)
                 : BuildFold<Decimal, DecimalSumRule>(type, argument, builder);
    default: return Status(Code::kInvalidArgument, "the result type of a sum is not numeric");
  }
}

Result<AggregatePtr> BuildExtremum(const FieldType& type, const tipb::Expr& function,
                                   ExpressionBuilder& builder) {
  RUTILE_ASSIGN_OR_RETURN(ExpressionPtr built,
                          builder.BuildAs(function.children(0), type.eval_type));
  const FieldType& argument_type = built->type();
  if (function.tp() != tipb::First &&
      (argument_type.eval_type == EvalType::kString || HasNamedValues(argument_type))) {
    RUTILE_RETURN_IF_ERROR(argument_type.collation.CheckSupported());
  }
  return DispatchOnEvalType(type.eval_type, [&]<class T>(const T&) {
    return std::make_unique<ExtremumAggregate<T>>(type, std::move(built), function.tp(),
                                                  builder.context());
  });
}

template <class Operator, std::int64_t kIdentity>
Result<AggregatePtr> BuildBits(const tipb::Expr& argument, ExpressionBuilder& builder) {
  return BuildFold<std::int64_t, BitRule<Operator, kIdentity>>({.is_unsigned = true}, argument,
                                                               builder);
}

Result<AggregatePtr> BuildOne(const tipb::Expr& function, ExpressionBuilder& builder) {
  RUTILE_ASSIGN_OR_RETURN(const FieldType type, FieldType::Of(function.field_type()));
  const tipb::Expr& argument = function.children(0);
  switch (function.tp()) {
    case tipb::Count: return BuildCount(argument, builder);
    case tipb::Sum:
    case tipb::SumInt:
    case tipb::Avg: return BuildSum(type, argument, builder);
    case tipb::Min:
    case tipb::Max:
    case tipb::First: return BuildExtremum(type, function, builder);
    case tipb::Agg_BitAnd: return BuildBits<std::bit_and<>, -1>(argument, builder);
    case tipb::Agg_BitOr: return BuildBits<std::bit_or<>, 0>(argument, builder);
    case tipb::Agg_BitXor: return BuildBits<std::bit_xor<>, 0>(argument, builder);
    default:
      return Status(
          Code::kUnimplemented,
          fmt::format("the aggregate function {} ({}) is not supported",
                      tipb::ExprType_Name(function.tp()), static_cast<int>(function.tp())));
  }
}

}  // namespace

Status Aggregate::Build(const tipb::Expr& function, ExpressionBuilder& builder,
                        std::vector<AggregatePtr>* all) {
  if (function.has_distinct() || function.children_size() != 1) {
    return Status(Code::kUnimplemented,
                  "aggregate functions with DISTINCT or several arguments are not supported");
  }
  if (function.tp() == tipb::Avg) {
    RUTILE_ASSIGN_OR_RETURN(all->emplace_back(), BuildCount(function.children(0), builder));
  }
  RUTILE_ASSIGN_OR_RETURN(all->emplace_back(), BuildOne(function, builder));
  return {};
}

}  // namespace rutile::cop
