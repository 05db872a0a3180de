#include "cop/exec/aggregate.h"

#include <cmath>
#include <functional>
#include <optional>
#include <string>

namespace rutile::cop {
namespace {

// An aggregate by its Rule, which has
//
//   State                         of one group
//   void Add(State&, value)       for each value that is not NULL, of kind In
//   optional<...> Result(State&)
template <class In, class Rule>
class Folding final : public Aggregate {
 public:
  Folding(FieldType type, ExpressionPtr argument, Context& context)
      : Aggregate(std::move(type), std::move(argument)),
        rule_{this->type(), this->argument().type(), context} {}

  void Add(const Column& values, Rows rows, Rows groups, std::size_t group_count) override {
    states_.resize(group_count);
    const std::vector<In>& in = values.values<In>();
    for (std::size_t i = 0; i < rows.size(); ++i) {
      if (!values.is_null(rows[i])) rule_.Add(states_[groups[i]], in[rows[i]]);
    }
  }

  void MoveTo(Column& results, Arena& /*texts*/) override {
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

struct RuleParts {
  const FieldType& type;
  const FieldType& argument;
  Context& context;

  std::nullopt_t Overflow(std::string_view of_type) const {
    return context.Fail(SqlError::OutOfRange(of_type, "a sum"));
  }
};

struct CountRule : RuleParts {
  using State = std::int64_t;
  template <class T>
  void Add(State& count, const T& /*value*/) const {
    ++count;
  }
  std::optional<std::int64_t> Result(State count) const { return count; }
};

// No region has rows enough to overflow a Wide.
struct IntSumRule : RuleParts {
  using State = std::optional<Wide>;
  void Add(State& sum, std::int64_t value) const { sum = sum.value_or(0) + Widen(value, argument); }
  std::optional<Decimal> Result(const State& sum) const {
    return sum ? std::optional(Decimal(*sum)) : std::nullopt;
  }
};

struct NarrowIntSumRule : IntSumRule {
  std::optional<std::int64_t> Result(const State& sum) const {
    if (!sum) return std::nullopt;
    const auto bits = static_cast<std::int64_t>(*sum);
    if (Widen(bits, type) == *sum) return bits;
    return Overflow(type.is_unsigned ? "BIGINT UNSIGNED" : "BIGINT");
  }
};

struct RealSumRule : RuleParts {
  using State = std::optional<double>;
  void Add(State& sum, double value) const { sum = sum.value_or(0) + value; }
  State Result(const State& sum) const {
    return !sum || std::isfinite(*sum) ? sum : Overflow("DOUBLE");
  }
};

struct DecimalSumRule : RuleParts {
  using State = std::optional<Decimal>;
  void Add(State& sum, const Decimal& value) const {
    if (!sum) {
      sum = value;
    } else if (sum->Increase(value) == Decimal::Loss::kOverflow) {
      Overflow("DECIMAL");
    }
  }
  State Result(const State& sum) const { return sum; }
};

template <class Operator, std::int64_t kOfNone>
struct BitRule : RuleParts {
  struct State {
    std::int64_t bits = kOfNone;
  };
  void Add(State& state, std::int64_t value) const { state.bits = Operator()(state.bits, value); }
  std::optional<std::int64_t> Result(const State& state) const { return state.bits; }
};

// MIN, MAX, and the value of a group's first row.
template <class T>
class Choice final : public Aggregate {
 public:
  Choice(FieldType type, ExpressionPtr argument, tipb::ExprType which, Context& context)
      : Aggregate(std::move(type), std::move(argument)),
        which_(which),
        context_(context),
        strings_(context.memory()) {}

  void Add(const Column& values, Rows rows, Rows groups, std::size_t group_count) override {
    states_.resize(group_count);
    const std::vector<T>& in = values.values<T>();
    for (std::size_t i = 0; i < rows.size(); ++i) {
      State& state = states_[groups[i]];
      const bool is_first = !std::exchange(state.has_rows, true);
      if (values.is_null(rows[i]) || (which_ == tipb::First && !is_first)) continue;
      const T& value = in[rows[i]];
      if constexpr (kIsText) {
        const std::size_t old_bytes = state.value ? state.value->size() : 0;
        if (!context_.CheckTimeAfter(old_bytes)) return;
        if (state.value && !IsBetter(value, *state.value)) continue;
        if (!strings_.Grow(value.size())) return;
        strings_.Shrink(old_bytes);
      } else if (state.value && !IsBetter(value, *state.value)) {
        continue;
      }
      state.value.emplace(value);
    }
  }

  void MoveTo(Column& results, Arena& texts) override {
    for (std::size_t group = 0; group < states_.size(); ++group) {
      const std::optional<Kept>& value = states_[group].value;
      if constexpr (kIsText) {
        if (value) results.Set(group, texts.Keep(*value));
      } else {
        results.Set(group, value);
      }
    }
    states_ = decltype(states_)();
    strings_.Reset();
  }

  std::size_t state_bytes() const override { return sizeof(State); }
  std::size_t text_bytes() const override { return strings_.bytes(); }

 private:
  static constexpr bool kIsText = std::is_same_v<T, Text>;
  using Kept = std::conditional_t<kIsText, std::string, T>;
  struct State {
    bool has_rows = false;
    std::optional<Kept> value = {};
  };

  std::partial_ordering Order(const T& a, const T& b) const {
    const FieldType& of = argument().type();
    if constexpr (std::is_same_v<T, std::int64_t>) {
      // Unlike ORDER BY, these go by an ENUM's names.
      const auto name = [&of](T number) { return of.TextOf(static_cast<std::uint64_t>(number)); };
      if (of.sql == SqlType::kEnum) return of.collation.Compare(name(a), name(b));
    }
    return CompareValues(a, b, of);
  }

  bool IsBetter(const T& value, const T& kept) const {
    const std::partial_ordering order = Order(value, kept);
    return which_ == tipb::Min ? std::is_lt(order) : std::is_gt(order);
  }

  const tipb::ExprType which_;
  Context& context_;
  Reservation strings_;
  std::vector<State> states_;
};

using AggregatePtr = std::unique_ptr<Aggregate>;

// Calls `make` with a value of the kind.
template <class Make>
AggregatePtr ForKind(Kind kind, Make make) {
  return Column(kind).WithValues(
      [&]<class T>(const std::vector<T>&) -> AggregatePtr { return make(T()); });
}

template <class In, class Rule>
Result<AggregatePtr> Fold(FieldType type, const tipb::Expr& argument, ExpressionBuilder& builder) {
  RUTILE_ASSIGN_OR_RETURN(ExpressionPtr built, builder.BuildAs(argument, KindOf<In>()));
  return AggregatePtr(
      std::make_unique<Folding<In, Rule>>(std::move(type), std::move(built), builder.context()));
}

Result<AggregatePtr> BuildCount(const tipb::Expr& argument, ExpressionBuilder& builder) {
  RUTILE_ASSIGN_OR_RETURN(ExpressionPtr built, builder.Build(argument));
  const Kind kind = built->type().kind;
  return ForKind(kind, [&]<class T>(const T&) {
    return std::make_unique<Folding<T, CountRule>>(FieldType::Of(Kind::kInt), std::move(built),
                                                   builder.context());
  });
}

Result<AggregatePtr> BuildSum(const FieldType& type, const tipb::Expr& argument,
                              ExpressionBuilder& builder) {
  RUTILE_ASSIGN_OR_RETURN(const FieldType of, FieldType::Of(argument.field_type()));
  switch (type.kind) {
    case Kind::kInt: return Fold<std::int64_t, NarrowIntSumRule>(type, argument, builder);
    case Kind::kReal: return Fold<double, RealSumRule>(type, argument, builder);
    case Kind::kDecimal:
      return of.kind == Kind::kInt ? Fold<std::int64_t, IntSumRule>(type, argument, builder)
                                   : Fold<Decimal, DecimalSumRule>(type, argument, builder);
    default: return Status(Code::kInvalidArgument, "a sum is given a type that is no number");
  }
}

Result<AggregatePtr> BuildChoice(const FieldType& type, const tipb::Expr& function,
                                 ExpressionBuilder& builder) {
  RUTILE_ASSIGN_OR_RETURN(ExpressionPtr built, builder.BuildAs(function.children(0), type.kind));
  const FieldType& of = built->type();
  if (function.tp() != tipb::First && of.is_opaque()) {
    return Status(Code::kUnimplemented,
                  "MIN and MAX of JSON are not supported; have TiDB compare: `rutile tidb-sql "
                  "--any-collation`");
  }
  if (function.tp() != tipb::First && (of.kind == Kind::kString || of.sql == SqlType::kEnum)) {
    RUTILE_RETURN_IF_ERROR(of.collation.CheckServed());
  }
  return ForKind(type.kind, [&]<class T>(const T&) {
    return std::make_unique<Choice<T>>(type, std::move(built), function.tp(), builder.context());
  });
}

template <class Operator, std::int64_t kOfNone>
Result<AggregatePtr> BuildBits(const tipb::Expr& argument, ExpressionBuilder& builder) {
  return Fold<std::int64_t, BitRule<Operator, kOfNone>>({.is_unsigned = true}, argument, builder);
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
    case tipb::First: return BuildChoice(type, function, builder);
    case tipb::Agg_BitAnd: return BuildBits<std::bit_and<>, -1>(argument, builder);
    case tipb::Agg_BitOr: return BuildBits<std::bit_or<>, 0>(argument, builder);
    case tipb::Agg_BitXor: return BuildBits<std::bit_xor<>, 0>(argument, builder);
    default:
      return Status(Code::kUnimplemented, "the aggregate function " +
                                              tipb::ExprType_Name(function.tp()) + " (" +
                                              std::to_string(function.tp()) + ") is not supported");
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
