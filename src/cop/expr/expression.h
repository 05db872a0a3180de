#pragma once

#include <memory>
#include <utility>

#include "cop/types/column.h"
#include "cop/types/field_type.h"

namespace rutile::cop {

// A node of an expression tree: a column reference, a constant or a scalar function. Evaluation is
// vectorized, one batch at a time. Not thread-safe, because a node reuses its result column.
class Expression {
 public:
  explicit Expression(FieldType type) : type_(std::move(type)) {}
  virtual ~Expression() = default;

  const FieldType& type() const { return type_; }
  // Returns a column that has the results at the indexes in `rows`. Other rows are not evaluated,
  // so they raise no errors. The column is valid until the next call, and no longer than the batch.
  virtual const Column& Evaluate(const Batch& batch, Rows rows) = 0;
  // For a constant, returns a column with the value in row 0. Otherwise returns null.
  virtual const Column* constant() const { return nullptr; }

 private:
  const FieldType type_;
};

using ExpressionPtr = std::unique_ptr<Expression>;

}  // namespace rutile::cop
