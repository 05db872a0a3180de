#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <utility>
#include <vector>

#include "base/status.h"
#include "cop/expr/expression.h"

namespace rutile::cop {

// One column of an aggregation's result, for all its groups.
class Aggregate {
 public:
  Aggregate(FieldType type, ExpressionPtr argument)
      : type_(std::move(type)), argument_(std::move(argument)) {}
  virtual ~Aggregate() = default;

  // Adds those for a function to `all`: a count and a sum for AVG, else one.
  static Status Build(const tipb::Expr& function, ExpressionBuilder& builder,
                      std::vector<std::unique_ptr<Aggregate>>* all);

  const FieldType& type() const { return type_; }
  Expression& argument() const { return *argument_; }

  // `groups[i]` is the group of `rows[i]`, and below `group_count`.
  virtual void Add(const Column& values, Rows rows, Rows groups, std::size_t group_count) = 0;
  // Moves the results of all groups to a column that has as many rows, and begins anew.
  virtual void MoveTo(Column& results, Arena& texts) = 0;
  // Returns the size of one group's state, for which the caller reserves memory.
  virtual std::size_t state_bytes() const = 0;
  // Returns the size of the strings in all states, for which it reserves memory itself.
  virtual std::size_t text_bytes() const { return 0; }

 private:
  const FieldType type_;
  const ExpressionPtr argument_;
};

}  // namespace rutile::cop
