#pragma once

#include <cstddef>

#include "base/status.h"
#include "cop/context.h"
#include "cop/expr/expression.h"
#include "cop/expr/function.h"
#include "proto/tipb.pb.h"

namespace rutile::cop {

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

// Makes the nodes of a plan's expressions. It reserves the memory of each node, and adds up what
// they all need for each row. If the budget rejects a reservation, the node is still made, and the
// context has failed. Not thread-safe.
class NodeFactory {
 public:
  // `context` must outlive the nodes.
  explicit NodeFactory(Context& context) : context_(context) {}

  Context& context() const { return context_; }

  ExpressionPtr MakeColumnReference(FieldType type, std::size_t index);
  ExpressionPtr MakeNull(FieldType type);
  // Decodes a constant. Its type is the declared one, unless that contradicts the encoding.
  Result<ExpressionPtr> MakeConstant(const tipb::Expr& expr);
  // REQUIRES: the arguments of `call` have the types that the function takes.
  ExpressionPtr MakeFunction(FunctionMaker make, Call call);

  const RowCost& row_cost() const { return row_cost_; }
  // Goes back to an earlier cost, because the nodes made since will never be evaluated.
  void RestoreRowCost(const RowCost& earlier) { row_cost_ = earlier; }

 private:
  void Account(const FieldType& type, bool has_own_column = true);

  Context& context_;
  RowCost row_cost_;
};

}  // namespace rutile::cop
