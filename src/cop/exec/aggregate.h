#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <utility>
#include <vector>

#include "base/status.h"
#include "cop/expr/builder.h"

namespace rutile::cop {

// An aggregate function with its state for every group. It produces one column of an aggregation's
// result. Not thread-safe.
class Aggregate {
 public:
  Aggregate(FieldType type, ExpressionPtr argument)
      : type_(std::move(type)), argument_(std::move(argument)) {}
  virtual ~Aggregate() = default;

  // Appends the aggregates for `function` to `all`: a count and a sum for AVG, and otherwise one.
  static Status Build(const tipb::Expr& function, ExpressionBuilder& builder,
                      std::vector<std::unique_ptr<Aggregate>>* all);

  const FieldType& type() const { return type_; }
  Expression& argument() const { return *argument_; }

  // Updates the states with `values` at `rows`. `groups[i]` is the group of `rows[i]`, and is less
  // than `group_count`.
  virtual void Add(const Column& values, Rows rows, Rows groups, std::size_t group_count) = 0;
  // Moves the results to `results`, which has one row for each group, and clears the states. Copies
  // strings into `arena`.
  virtual void MoveTo(Column& results, Arena& arena) = 0;
  // Returns the size of one group's state, for which the caller reserves memory.
  virtual std::size_t state_bytes() const = 0;
  // Returns the size of the strings in all states, for which it reserves memory itself.
  virtual std::size_t string_bytes() const { return 0; }

 private:
  const FieldType type_;
  const ExpressionPtr argument_;
};

}  // namespace rutile::cop
