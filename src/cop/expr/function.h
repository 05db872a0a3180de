#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <type_traits>
#include <utility>
#include <vector>

#include "cop/expr/expression.h"

namespace rutile::cop {

// What a function is made of. The arguments are of the kinds that it asks for.
struct Call {
  FieldType type;
  std::vector<ExpressionPtr> arguments;
  Context& context;
  bool is_in_union = false;  // Of a cast: a negative number becomes zero where it has no sign.
};

// An expression that computes its own column. Each derived class also has
//
//   using Value = ...;   what it computes
//   static std::optional<Kind> Argument(std::size_t place, std::size_t count);
//                        the kind of an argument; nothing: it does not take so many
class Function : public Expression {
 public:
  // Whether it compares texts by the collation of its own type.
  static constexpr bool kCollates = false;

  explicit Function(Call call)
      : Expression(std::move(call.type)),
        arguments_(std::move(call.arguments)),
        context_(call.context),
        is_in_union_(call.is_in_union),
        result_(type().kind) {}

  const Column& Evaluate(const Batch& batch, Rows rows) final {
    if (result_.size() < batch.size) result_.Resize(batch.size);
    if (context_.CheckTime()) {
      Compute(batch, rows, result_);
    } else {
      for (const std::uint32_t row : rows) result_.SetNull(row);
    }
    return result_;
  }

  Context& context() const { return context_; }
  bool is_in_union() const { return is_in_union_; }
  const FieldType& argument_type(std::size_t place) const { return arguments_[place]->type(); }

 protected:
  const std::vector<ExpressionPtr>& arguments() const { return arguments_; }

 private:
  // Sets each of the rows, to a value or to NULL.
  virtual void Compute(const Batch& batch, Rows rows, Column& result) = 0;

  const std::vector<ExpressionPtr> arguments_;
  Context& context_;
  const bool is_in_union_;
  Column result_;
};

// A function of one value that is NULL where its argument is:
//
//   std::optional<R> Kernel(const Function& call, const A& value)
template <auto kKernel>
class Unary;

template <class R, class A, std::optional<R> (*kKernel)(const Function&, const A&)>
class Unary<kKernel> final : public Function {
 public:
  using Value = R;
  using Function::Function;
  static std::optional<Kind> Argument(std::size_t /*place*/, std::size_t count) {
    return count == 1 ? std::optional(KindOf<A>()) : std::nullopt;
  }

 private:
  void Compute(const Batch& batch, Rows rows, Column& result) override {
    const Column& in = arguments()[0]->Evaluate(batch, rows);
    const std::vector<A>& values = in.values<A>();
    for (const std::uint32_t row : rows) {
      result.Set(row, in.is_null(row) ? std::nullopt : kKernel(*this, values[row]));
    }
  }
};

// Likewise of two values of one kind.
template <auto kKernel>
class Binary;

template <class R, class A, std::optional<R> (*kKernel)(const Function&, const A&, const A&)>
class Binary<kKernel> final : public Function {
 public:
  using Value = R;
  static constexpr bool kCollates = std::is_same_v<A, Text>;
  using Function::Function;
  static std::optional<Kind> Argument(std::size_t /*place*/, std::size_t count) {
    return count == 2 ? std::optional(KindOf<A>()) : std::nullopt;
  }

 private:
  void Compute(const Batch& batch, Rows rows, Column& result) override {
    const Column& left = arguments()[0]->Evaluate(batch, rows);
    const Column& right = arguments()[1]->Evaluate(batch, rows);
    const std::vector<A>& a = left.values<A>();
    const std::vector<A>& b = right.values<A>();
    for (const std::uint32_t row : rows) {
      const bool is_null = left.is_null(row) || right.is_null(row);
      result.Set(row, is_null ? std::nullopt : kKernel(*this, a[row], b[row]));
    }
  }
};

using Int = std::int64_t;

inline Int Truth(bool holds) { return holds ? 1 : 0; }

}  // namespace rutile::cop
