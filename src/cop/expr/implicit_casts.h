// The conversions that a plan leaves to the coprocessor. TiDB casts the arguments of scalar
// functions, but not conditions, the arguments of aggregate functions, or an ENUM, SET or BIT that
// is read as a string.
#pragma once

#include "base/status.h"
#include "cop/expr/expression.h"
#include "cop/expr/node_factory.h"

namespace rutile::cop {

// Converts `from` to `eval_type`, unless it has that type already.
Result<ExpressionPtr> CastImplicitly(ExpressionPtr from, EvalType eval_type, NodeFactory& nodes);

// Returns an integer that is NULL where `from` is, and nonzero where `from` is true.
ExpressionPtr CastToCondition(ExpressionPtr from, NodeFactory& nodes);

}  // namespace rutile::cop
