#include "cop/expr/builder.h"

#include <fmt/core.h>

#include <cstddef>
#include <string>

#include "cop/codec/datum.h"
#include "cop/expr/implicit_casts.h"
#include "cop/expr/signatures.h"

namespace rutile::cop {
namespace {

// The memory that an executor needs for each of its expressions: types, columns and an aggregate.
constexpr std::size_t kOperandBytes = 768;

bool IsEnumOrSet(const tipb::Expr& expr) {
  const int sql = expr.field_type().tp();
  return sql == static_cast<int>(SqlType::kEnum) || sql == static_cast<int>(SqlType::kSet);
}

// Returns whether `expr` is a call that may return the name of an ENUM or a SET as its result.
bool HasEnumBranch(const tipb::Expr& expr) {
  const Signature* signature =
      expr.tp() == tipb::ScalarFunc ? Signatures::Supported().Find(expr.sig()) : nullptr;
  if (signature == nullptr || signature->result != EvalType::kString) return false;
  const auto count = static_cast<std::size_t>(expr.children_size());
  std::size_t index = 0;
  for (const tipb::Expr& child : expr.children()) {
    const bool is_branch = signature->role(index++, count) == ArgumentRole::kBranch;
    if (is_branch && IsEnumOrSet(child)) return true;
  }
  return false;
}

// Returns the id of the signature that evaluates a call. It is the declared one, except that an
// ENUM or a SET is cast to an integer by its number.
int SignatureIdOf(const tipb::Expr& call) {
  const bool casts_enum = call.sig() == tipb::CastStringAsInt && call.children_size() == 1 &&
                          IsEnumOrSet(call.children(0));
  return casts_enum ? tipb::CastIntAsInt : call.sig();
}

bool IsCastInUnion(const tipb::Expr& call) {
  // Other functions have other metadata, which could be large.
  constexpr std::size_t kMaxMetadataBytes = 64;
  tipb::InUnionMetadata metadata;
  return call.val().size() <= kMaxMetadataBytes && metadata.ParseFromString(call.val()) &&
         metadata.in_union();
}

Status InvalidCallError(const tipb::Expr& call, std::string_view what) {
  return Status(Code::kInvalidArgument,
                fmt::format("the function {} {}", tipb::ScalarFuncSig_Name(call.sig()), what));
}

}  // namespace

Result<ExpressionPtr> ExpressionBuilder::Build(const tipb::Expr& expr) {
  if (expr.tp() == tipb::ColumnRef) {
    if (!context().Reserve(kOperandBytes)) return context().status();
    return BuildColumn(expr);
  }
  RUTILE_ASSIGN_OR_RETURN(const FieldType type, FieldType::Of(expr.field_type()));
  return BuildAs(expr, type.eval_type);
}

Result<ExpressionPtr> ExpressionBuilder::BuildAs(const tipb::Expr& expr, EvalType eval_type) {
  if (!context().Reserve(kOperandBytes)) return context().status();
  // TiDB sums the numbers of the ENUM in SUM(IF(c, e, ...)), not its names.
  const bool converts_branches =
      (eval_type == EvalType::kInt || eval_type == EvalType::kReal) && HasEnumBranch(expr);
  RUTILE_ASSIGN_OR_RETURN(ExpressionPtr built,
                          converts_branches ? BuildFunction(expr, eval_type) : BuildNode(expr));
  return CastImplicitly(std::move(built), eval_type, nodes_);
}

Result<ExpressionPtr> ExpressionBuilder::BuildCondition(const tipb::Expr& expr) {
  RUTILE_ASSIGN_OR_RETURN(ExpressionPtr built, BuildNode(expr));
  return CastToCondition(std::move(built), nodes_);
}

Result<ExpressionPtr> ExpressionBuilder::BuildNode(const tipb::Expr& expr) {
  RUTILE_RETURN_IF_ERROR(context().status());
  if (expr.tp() == tipb::ColumnRef) return BuildColumn(expr);
  return expr.tp() == tipb::ScalarFunc ? BuildFunction(expr) : nodes_.MakeConstant(expr);
}

Result<ExpressionPtr> ExpressionBuilder::BuildColumn(const tipb::Expr& expr) {
  const bool is_word = expr.val().size() == sizeof(Int);
  const auto index =
      static_cast<std::size_t>(is_word ? DecodeComparableInt(expr.val().data()) : -1);
  if (index >= input_.size()) {
    return Status(
        Code::kInvalidArgument,
        fmt::format("an expression refers to a column beyond the {} input columns", input_.size()));
  }
  // The reference may specify another collation or signedness than the column has.
  Result<FieldType> named = FieldType::Of(expr.field_type());
  const bool fits = named.ok() && named.value().eval_type == input_[index].eval_type;
  if (!fits) return nodes_.MakeColumnReference(input_[index], index);
  return nodes_.MakeColumnReference(std::move(named).value(), index);
}

Result<ExpressionPtr> ExpressionBuilder::BuildFunction(const tipb::Expr& expr,
                                                       std::optional<EvalType> branch_type) {
  RUTILE_ASSIGN_OR_RETURN(const Signature* signature, RequireSignature(SignatureIdOf(expr)));
  RUTILE_ASSIGN_OR_RETURN(FieldType type, FieldType::Of(expr.field_type()));
  if (type.eval_type != signature->result) {
    return InvalidCallError(expr, "has the wrong return type");
  }
  if (signature->uses_collation) RUTILE_RETURN_IF_ERROR(type.collation.CheckSupported());
  const auto count = static_cast<std::size_t>(expr.children_size());
  if (!signature->argument(0, count)) {
    return InvalidCallError(expr, fmt::format("does not take {} arguments", count));
  }
  Call call{.type = std::move(type),
            .arguments = {},
            .context = context(),
            .is_in_union = IsCastInUnion(expr)};
  for (const tipb::Expr& child : expr.children()) {
    const std::size_t index = call.arguments.size();
    const ArgumentRole role = signature->role(index, count);
    const RowCost before = nodes_.row_cost();
    RUTILE_ASSIGN_OR_RETURN(ExpressionPtr argument, BuildArgument(child, role, branch_type));
    RUTILE_ASSIGN_OR_RETURN(
        argument, CastImplicitly(std::move(argument), *signature->argument(index, count), nodes_));
    if (role == ArgumentRole::kListItem && argument->constant() != nullptr) {
      nodes_.RestoreRowCost(before);
    }
    call.arguments.push_back(std::move(argument));
  }
  return nodes_.MakeFunction(signature->make, std::move(call));
}

Result<ExpressionPtr> ExpressionBuilder::BuildArgument(const tipb::Expr& expr, ArgumentRole role,
                                                       std::optional<EvalType> branch_type) {
  if (role == ArgumentRole::kCondition) return BuildCondition(expr);
  if (role == ArgumentRole::kBranch && branch_type) return BuildAs(expr, *branch_type);
  return BuildNode(expr);
}

}  // namespace rutile::cop
