#pragma once

#include <optional>
#include <utility>
#include <vector>

#include "base/status.h"
#include "cop/context.h"
#include "cop/expr/expression.h"
#include "cop/expr/node_factory.h"
#include "proto/tipb.pb.h"

namespace rutile::cop {

// Builds expression trees from tipb::Expr. It checks each call against its signature, rejects
// unsupported functions, and inserts casts where types differ. Not thread-safe.
class ExpressionBuilder {
 public:
  // `context` must outlive the expressions.
  explicit ExpressionBuilder(Context& context) : nodes_(context) {}

  Context& context() const { return nodes_.context(); }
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
  const RowCost& row_cost() const { return nodes_.row_cost(); }

 private:
  Result<ExpressionPtr> BuildNode(const tipb::Expr& expr);
  Result<ExpressionPtr> BuildColumn(const tipb::Expr& expr);
  // If `branch_type` is set, the branches of the function are first converted to it.
  Result<ExpressionPtr> BuildFunction(const tipb::Expr& expr,
                                      std::optional<EvalType> branch_type = std::nullopt);
  Result<ExpressionPtr> BuildArgument(const tipb::Expr& expr, ArgumentRole role,
                                      std::optional<EvalType> branch_type);

  NodeFactory nodes_;
  std::vector<FieldType> input_;
};

}  // namespace rutile::cop
