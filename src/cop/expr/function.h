#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <tuple>
#include <type_traits>
#include <utility>
#include <vector>

#include "cop/context.h"
#include "cop/expr/expression.h"

namespace rutile::cop {

// The constructor arguments of a Function. `arguments` already have the types that it requires.
struct Call {
  FieldType type;
  std::vector<ExpressionPtr> arguments;
  Context& context;
  // Set for a cast in a UNION, where a negative number becomes zero if the target is unsigned.
  bool is_in_union = false;
};

// What a function does with an argument, as far as that affects how the argument is built.
enum class ArgumentRole : std::uint8_t {
  kValue,
  // The argument is tested for truth. It may have any type, and arrives as an integer.
  kCondition,
  // The argument is an alternative of IF, CASE or ELT. Where the result is wanted as a number, an
  // ENUM or a SET among them contributes its number instead of its name.
  kBranch,
  // If the argument is a constant, the function reads it once and never evaluates it.
  kListItem,
};

// The base of scalar functions, which compute their results into a column of their own. Each
// derived class also provides:
//
//   using Value = ...;   the C++ type of the result
//   static std::optional<EvalType> ArgumentType(std::size_t index, std::size_t count);
//                        the type of an argument, or nullopt if `count` arguments are invalid
//
// It may also hide kUsesCollation and RoleOf() with its own.
class Function : public Expression {
 public:
  // Whether it compares strings, using the collation of its own field type.
  static constexpr bool kUsesCollation = false;
  static ArgumentRole RoleOf(std::size_t /*index*/, std::size_t /*count*/) {
    return ArgumentRole::kValue;
  }

  explicit Function(Call call)
      : Expression(std::move(call.type)),
        arguments_(std::move(call.arguments)),
        context_(call.context),
        is_in_union_(call.is_in_union),
        result_(type().eval_type) {}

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
  const FieldType& argument_type(std::size_t index) const { return arguments_[index]->type(); }

 protected:
  const std::vector<ExpressionPtr>& arguments() const { return arguments_; }

 private:
  // Sets each of `rows` in `result`, to a value or to NULL.
  virtual void Compute(const Batch& batch, Rows rows, Column& result) = 0;

  const std::vector<ExpressionPtr> arguments_;
  Context& context_;
  const bool is_in_union_;
  Column result_;
};

using FunctionMaker = ExpressionPtr (*)(Call call);

// The FunctionMaker for `F`, which derives from Function.
template <class F>
ExpressionPtr MakeFunctionOf(Call call) {
  return std::make_unique<F>(std::move(call));
}

// Vectorizes a kernel with a fixed number of arguments. The function is strict: its result is NULL
// where an argument is NULL, and also where the kernel returns nullopt. The kernel has the form:
//
//   std::optional<R> Kernel(const Function& call, const A& first, const B& second, ...)
template <auto kKernel>
class Strict;

template <class R, class... A, std::optional<R> (*kKernel)(const Function&, const A&...)>
class Strict<kKernel> : public Function {
 public:
  using Value = R;
  static constexpr bool kUsesCollation = (0 + ... + int{std::is_same_v<A, StringRef>}) > 1;
  using Function::Function;
  static std::optional<EvalType> ArgumentType(std::size_t index, std::size_t count) {
    // The last element only keeps the array from being empty.
    constexpr std::array kTypes = {EvalTypeOf<A>()..., EvalType::kInt};
    return count == sizeof...(A) ? std::optional(kTypes[index]) : std::nullopt;
  }

 private:
  void Compute(const Batch& batch, Rows rows, Column& result) override {
    ComputeWith(batch, rows, result, std::index_sequence_for<A...>());
  }

  template <std::size_t... kIndex>
  void ComputeWith([[maybe_unused]] const Batch& batch, Rows rows, Column& result,
                   std::index_sequence<kIndex...> /*indexes*/) {
    // Braces evaluate the arguments from left to right, which decides the order of warnings.
    [[maybe_unused]] const std::array<const Column*, sizeof...(A)> columns = {
        &arguments()[kIndex]->Evaluate(batch, rows)...};
    [[maybe_unused]] const std::tuple<const std::vector<A>&...> values(
        columns[kIndex]->template values<A>()...);
    for (const std::uint32_t row : rows) {
      const bool is_null = (... || columns[kIndex]->is_null(row));
      result.Set(row, is_null ? std::nullopt : kKernel(*this, std::get<kIndex>(values)[row]...));
    }
  }
};

using Int = std::int64_t;

inline Int BoolToInt(bool holds) { return holds ? 1 : 0; }

// Returns whether a value counts as true. A string must be converted to a number first.
template <class T>
bool IsTrue(const T& value) {
  return value != T();
}
inline bool IsTrue(const Decimal& number) { return !number.is_zero(); }
inline bool IsTrue(const Json& json) { return !json.IsZero(); }

}  // namespace rutile::cop
