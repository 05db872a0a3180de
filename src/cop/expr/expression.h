#pragma once

#include <cstddef>
#include <memory>
#include <span>
#include <utility>
#include <vector>

#include "base/status.h"
#include "cop/context.h"
#include "cop/types/column.h"
#include "cop/types/field_type.h"
#include "proto/tipb.pb.h"

namespace rutile::cop {

// A column, a constant or a function of others, computed for a batch at a time.
class Expression {
 public:
  explicit Expression(FieldType type) : type_(std::move(type)) {}
  virtual ~Expression() = default;

  const FieldType& type() const { return type_; }
  // Its values, in the places that `rows` have in the batch. Other rows are not looked at, so they
  // raise no errors. Valid until the next call, and as long as the batch.
  virtual const Column& Evaluate(const Batch& batch, Rows rows) = 0;
  // Of a constant: a column whose first row has it.
  virtual const Column* constant() const { return nullptr; }

 private:
  const FieldType type_;
};

using ExpressionPtr = std::unique_ptr<Expression>;

// What a plan's expressions need for each row of a batch. It decides how large a batch may be.
struct RowCost {
  // The columns that they fill, and the memory of one row of those.
  std::size_t columns = 0;
  std::size_t cell_bytes = 0;
  // The number of string expressions. Each may lead to a copy of a stored value.
  std::size_t strings = 0;
  // The bytes of strings that come from the plan, such as constants and padding.
  std::size_t plan_string_bytes = 0;
};

// Makes expressions of a plan's, and refuses what is not served.
class ExpressionBuilder {
 public:
  // `context` outlives what is built.
  explicit ExpressionBuilder(Context& context) : context_(context) {}

  Context& context() const { return context_; }
  // The columns that the next ones refer to.
  void SetInput(std::vector<FieldType> types) { input_ = std::move(types); }
  const std::vector<FieldType>& input() const { return input_; }

  // Of the type that the plan gives it.
  Result<ExpressionPtr> Build(const tipb::Expr& expr);
  // Converted where it is of another kind.
  Result<ExpressionPtr> BuildAs(const tipb::Expr& expr, Kind kind);
  // An integer that is not zero where it holds.
  Result<ExpressionPtr> BuildCondition(const tipb::Expr& expr);

  // Returns the cost of everything that was built.
  const RowCost& row_cost() const { return row_cost_; }

 private:
  // Reserves the memory of an expression that is about to be made, and adds it to the row cost.
  void Count(const FieldType& type, bool has_own_column = true);
  Result<ExpressionPtr> BuildAsItIs(const tipb::Expr& expr);
  Result<ExpressionPtr> BuildColumn(const tipb::Expr& expr);
  Result<ExpressionPtr> BuildConstant(const tipb::Expr& expr);
  Result<ExpressionPtr> BuildFunction(const tipb::Expr& expr);
  // Builds an IF or CASE of strings as one of `kind`, by converting each branch.
  Result<ExpressionPtr> BuildBranchesAs(const tipb::Expr& expr, Kind kind);
  // Returns an integer that is NULL or zero exactly where `from` is.
  Result<ExpressionPtr> ToTruth(ExpressionPtr from);
  Result<ExpressionPtr> Convert(ExpressionPtr from, Kind kind);
  Result<ExpressionPtr> Apply(int signature, ExpressionPtr argument, FieldType type);

  // Applies a function of one argument that has no signature in the protocol.
  template <auto kKernel>
  ExpressionPtr ApplyKernel(ExpressionPtr argument, FieldType type);

  Context& context_;
  std::vector<FieldType> input_;
  RowCost row_cost_;
};

}  // namespace rutile::cop
