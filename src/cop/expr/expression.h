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

// The memory that a plan's expressions need for each row of a batch. It limits the batch size.
struct RowCost {
  // The columns that they fill, and the memory of one row of those.
  std::size_t columns = 0;
  std::size_t cell_bytes = 0;
  // The number of ByteView expressions. Each may lead to a copy of a stored value.
  std::size_t strings = 0;
  // The bytes of strings that come from the plan, such as constants and padding.
  std::size_t plan_string_bytes = 0;
};

// Builds expression trees from tipb::Expr. It inserts casts where types differ, rejects unsupported
// functions, and adds up the memory cost of what it builds. Not thread-safe.
class ExpressionBuilder {
 public:
  // `context` must outlive the expressions.
  explicit ExpressionBuilder(Context& context) : context_(context) {}

  Context& context() const { return context_; }
  // Sets the columns that subsequently built expressions can refer to.
  void SetInput(std::vector<FieldType> types) { input_ = std::move(types); }
  const std::vector<FieldType>& input() const { return input_; }

  // Builds `expr` with the type that the plan declares for it.
  Result<ExpressionPtr> Build(const tipb::Expr& expr);
  // Builds `expr`, and casts it to `eval_type` if necessary.
  Result<ExpressionPtr> BuildAs(const tipb::Expr& expr, EvalType eval_type);
  // Builds `expr` as a condition: an integer that is nonzero where `expr` is true.
  Result<ExpressionPtr> BuildCondition(const tipb::Expr& expr);

  // Returns the cost of everything that was built.
  const RowCost& row_cost() const { return row_cost_; }

 private:
  // Reserves the memory of an expression that is about to be made, and adds it to the row cost.
  void AccountExpression(const FieldType& type, bool has_own_column = true);
  Result<ExpressionPtr> BuildUnconverted(const tipb::Expr& expr);
  Result<ExpressionPtr> BuildColumn(const tipb::Expr& expr);
  Result<ExpressionPtr> BuildConstant(const tipb::Expr& expr);
  Result<ExpressionPtr> BuildFunction(const tipb::Expr& expr);
  // Builds an IF or CASE of strings as one of `eval_type`, by converting each branch.
  Result<ExpressionPtr> BuildBranchesAs(const tipb::Expr& expr, EvalType eval_type);
  // Returns an integer that is NULL or zero exactly where `from` is.
  Result<ExpressionPtr> ToBoolean(ExpressionPtr from);
  Result<ExpressionPtr> Convert(ExpressionPtr from, EvalType eval_type);
  Result<ExpressionPtr> Apply(int signature, ExpressionPtr argument, FieldType type);

  // Applies a function of one argument that has no signature in the protocol.
  template <auto kKernel>
  ExpressionPtr ApplyKernel(ExpressionPtr argument, FieldType type);

  Context& context_;
  std::vector<FieldType> input_;
  RowCost row_cost_;
};

}  // namespace rutile::cop
