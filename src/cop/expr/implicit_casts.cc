#include "cop/expr/implicit_casts.h"

#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "cop/expr/cast/number_text.h"
#include "cop/expr/signatures.h"

namespace rutile::cop {
namespace {

std::optional<StringRef> CastHybridAsString(const Function& call, const Int& number) {
  return call.context().CopyString(
      call.argument_type(0).HybridToString(static_cast<std::uint64_t>(number)));
}

// Returns whether `expression` is a literal such as 0x10 or b'101'. The request has no mark for
// these, so like TiKV this takes every binary string constant for one.
bool IsBinaryLiteral(const Expression& expression) {
  const FieldType& type = expression.type();
  return expression.constant() != nullptr && type.eval_type == EvalType::kString && type.is_binary;
}

// Reads the bytes as an unsigned big-endian number, which saturates.
std::optional<Int> CastBinaryLiteralAsInt(const Function& /*call*/, const StringRef& bytes) {
  std::uint64_t number = 0;
  for (const char byte : bytes) {
    if (number >> 56 != 0) return static_cast<Int>(UINT64_MAX);
    number = number << 8 | static_cast<unsigned char>(byte);
  }
  return static_cast<Int>(number);
}

// Each type is compared with its own zero. A cast to a number would round small values to zero.
template <class T>
std::optional<Int> CastAsCondition(const Function& call, const T& value) {
  if constexpr (std::is_same_v<T, StringRef>) {
    return BoolToInt(!value.empty() && ParseReal(value, call.context()) != 0);
  } else {
    return BoolToInt(IsTrue(value));
  }
}

ExpressionPtr WrapInCast(FunctionMaker make, ExpressionPtr from, FieldType to, NodeFactory& nodes) {
  Call call{.type = std::move(to), .arguments = {}, .context = nodes.context()};
  call.arguments.push_back(std::move(from));
  return nodes.MakeFunction(make, std::move(call));
}

}  // namespace

Result<ExpressionPtr> CastImplicitly(ExpressionPtr from, EvalType eval_type, NodeFactory& nodes) {
  const FieldType& type = from->type();
  if (type.eval_type == eval_type) return from;
  FieldType to = FieldType::Of(eval_type);
  if (const Column* constant = from->constant(); constant != nullptr && constant->is_null(0)) {
    return nodes.MakeNull(std::move(to));
  }
  if (eval_type == EvalType::kString && type.is_hybrid()) {
    to.charset = type.charset;
    to.collation = type.collation;
    return WrapInCast(&MakeFunctionOf<Strict<CastHybridAsString>>, std::move(from), std::move(to),
                      nodes);
  }
  if (eval_type == EvalType::kReal && IsBinaryLiteral(*from)) {
    ExpressionPtr number = WrapInCast(&MakeFunctionOf<Strict<CastBinaryLiteralAsInt>>,
                                      std::move(from), {.is_unsigned = true}, nodes);
    return CastImplicitly(std::move(number), eval_type, nodes);
  }
  RUTILE_ASSIGN_OR_RETURN(const Signature* cast,
                          RequireSignature(CastSignature(type.eval_type, eval_type)));
  return WrapInCast(cast->make, std::move(from), std::move(to), nodes);
}

ExpressionPtr CastToCondition(ExpressionPtr from, NodeFactory& nodes) {
  const EvalType eval_type = from->type().eval_type;
  if (eval_type == EvalType::kInt) return from;
  const FunctionMaker make = Column(eval_type).WithValues([]<class T>(const std::vector<T>&) {
    return FunctionMaker{&MakeFunctionOf<Strict<&CastAsCondition<T>>>};
  });
  return WrapInCast(make, std::move(from), FieldType::Of(EvalType::kInt), nodes);
}

}  // namespace rutile::cop
