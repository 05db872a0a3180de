#pragma once

#include <cstddef>
#include <memory>
#include <span>
#include <utility>
#include <vector>

#include "base/status.h"
#include "cop/column.h"
#include "cop/context.h"
#include "cop/field_type.h"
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

  // How many columns a batch takes for all that was built.
  std::size_t columns() const { return columns_; }

 private:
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
  std::size_t columns_ = 0;
};

}  // namespace rutile::cop
