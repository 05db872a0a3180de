#include "cop/expr/expression.h"

#include <fmt/core.h>

#include <optional>
#include <string>

#include "codec/integers.h"
#include "cop/codec/datum.h"
#include "cop/codec/decimal_formats.h"
#include "cop/expr/signatures.h"

namespace rutile::cop {
namespace {

// The memory of one expression, without its column.
constexpr std::size_t kExpressionBytes = 320;
// The memory that an executor needs for each of its expressions: types, columns and an aggregate.
constexpr std::size_t kOperandBytes = 768;

class ColumnReference final : public Expression {
 public:
  ColumnReference(FieldType type, std::size_t index) : Expression(std::move(type)), place_(index) {}
  const Column& Evaluate(const Batch& batch, Rows /*rows*/) override {
    return *batch.columns[place_];
  }

 private:
  const std::size_t place_;
};

// A constant. Evaluate() repeats its value for every row of the batch.
class Constant final : public Expression {
 public:
  // The value is NULL until Set() is called.
  explicit Constant(FieldType type) : Expression(std::move(type)), values_(this->type().eval_type) {
    values_.Resize(1);
  }

  // Decodes the value. Returns false if `bytes` is not valid for `encoding`.
  bool Set(tipb::ExprType encoding, std::string_view bytes, Context& context) {
    const Cell cell{.column = values_, .type = type(), .context = context};
    const bool is_word = bytes.size() == sizeof(std::uint64_t);
    switch (encoding) {
      case tipb::Int64:
      case tipb::MysqlDuration: return is_word && cell.SetNumber(DecodeComparableInt(bytes.data()));
      case tipb::Uint64:
      case tipb::MysqlEnum:
      case tipb::MysqlTime:
      case tipb::MysqlBit: return bytes.size() <= sizeof(Int) && cell.SetNumber(BigEndian(bytes));
      case tipb::Float32:
      case tipb::Float64: return is_word && cell.SetReal(DecodeComparableReal(bytes.data()));
      case tipb::MysqlDecimal: values_.Set(0, ConsumeDecimal(&bytes)); return !values_.is_null(0);
      default:
        string_ = bytes;
        if (encoding == tipb::MysqlJson) return SetEncoded<Json>();
        if (encoding == tipb::TiDBVectorFloat32) return SetEncoded<Vector>();
        values_.Set(0, StringRef(string_));
        return true;
    }
  }

  const Column& Evaluate(const Batch& batch, Rows /*rows*/) override {
    while (values_.size() < batch.size) values_.Append(values_, 0, nullptr);
    return values_;
  }
  const Column* constant() const override { return &values_; }

 private:
  template <class T>
  bool SetEncoded() {
    std::string_view rest = string_;
    values_.Set(0, T::Consume(&rest));
    return !values_.is_null(0);
  }

  static Int BigEndian(std::string_view bytes) {
    std::uint64_t number = 0;
    for (const char byte : bytes) number = number << 8 | static_cast<unsigned char>(byte);
    return static_cast<Int>(number);
  }

  std::string string_;
  Column values_;
};

std::optional<StringRef> CastHybridAsString(const Function& call, const Int& number) {
  return call.context().CopyString(
      call.argument_type(0).HybridToString(static_cast<std::uint64_t>(number)));
}

template <class T>
std::optional<Int> IsNotZero(const Function& /*call*/, const T& value) {
  if constexpr (std::is_same_v<T, Json>) return BoolToInt(!value.IsZero());
  return BoolToInt(value != T());
}

std::optional<double> RoundToFloat(const Function& /*call*/, const double& real) {
  return static_cast<float>(real);
}

// Returns whether the argument at `index` of a call is used as a boolean.
bool IsConditionOf(const Signature& signature, std::size_t index, std::size_t count) {
  const std::string_view name = signature.function;
  if (name == "if" || name == "case") return index % 2 == 0 && index + 1 < count;
  return name == "and" || name == "or" || name == "xor";
}

// Returns whether `expr` is an IF or CASE of strings that has an ENUM or SET as a branch.
bool HasEnumBranch(const tipb::Expr& expr) {
  if (expr.tp() != tipb::ScalarFunc ||
      (expr.sig() != tipb::IfString && expr.sig() != tipb::CaseWhenString)) {
    return false;
  }
  for (int index = 0; index < expr.children_size(); ++index) {
    const int sql = expr.children(index).field_type().tp();
    const bool is_branch = index % 2 == 1 || index + 1 == expr.children_size();
    if (is_branch &&
        (sql == static_cast<int>(SqlType::kEnum) || sql == static_cast<int>(SqlType::kSet)))
      return true;
  }
  return false;
}

std::optional<EvalType> EvalTypeOfConstant(tipb::ExprType encoding) {
  switch (encoding) {
    case tipb::Int64:
    case tipb::Uint64:
    case tipb::MysqlBit:
    case tipb::MysqlEnum: return EvalType::kInt;
    case tipb::Float32:
    case tipb::Float64: return EvalType::kReal;
    case tipb::MysqlDecimal: return EvalType::kDecimal;
    case tipb::String:
    case tipb::Bytes: return EvalType::kString;
    case tipb::MysqlJson: return EvalType::kJson;
    case tipb::TiDBVectorFloat32: return EvalType::kVector;
    case tipb::MysqlTime: return EvalType::kDateTime;
    case tipb::MysqlDuration: return EvalType::kDuration;
    default: return std::nullopt;
  }
}

std::string SignatureName(int id) {
  return tipb::ScalarFuncSig_IsValid(id) ? tipb::ScalarFuncSig_Name(id) : std::to_string(id);
}

Result<const Signature*> FindSignature(int id) {
  if (const Signature* signature = Signatures::Supported().Find(id)) return signature;
  return Status(Code::kUnimplemented,
                "the function " + SignatureName(id) +
                    " is not supported by Rutile's coprocessor; have TiDB compute it: run what "
                    "`rutile tidb-sql` prints");
}

Status InvalidCallError(int id, const std::string& what) {
  return Status(Code::kInvalidArgument, "the function " + SignatureName(id) + " " + what);
}

}  // namespace

template <auto kKernel>
ExpressionPtr ExpressionBuilder::ApplyKernel(ExpressionPtr argument, FieldType type) {
  AccountExpression(type);
  Call call{.type = std::move(type), .arguments = {}, .context = context_};
  call.arguments.push_back(std::move(argument));
  return std::make_unique<Strict<kKernel>>(std::move(call));
}

void ExpressionBuilder::AccountExpression(const FieldType& type, bool has_own_column) {
  // If the reservation is rejected, the build fails at the next expression.
  context_.Reserve(kExpressionBytes);
  if (IsByteView(type.eval_type)) ++row_cost_.strings;
  row_cost_.plan_string_bytes += type.max_string_bytes();
  if (!has_own_column) return;
  ++row_cost_.columns;
  // The column and two lists of rows may each have twice the capacity that they need.
  row_cost_.cell_bytes += 2 * (CellBytes(type.eval_type) + 2 * sizeof(std::uint32_t));
  if (type.is_binary && type.sql == SqlType::kChar && type.length > 0) {
    row_cost_.plan_string_bytes += static_cast<std::size_t>(type.length);
  }
}

Result<ExpressionPtr> ExpressionBuilder::Build(const tipb::Expr& expr) {
  if (expr.tp() == tipb::ColumnRef) {
    if (!context_.Reserve(kOperandBytes)) return context_.status();
    return BuildColumn(expr);
  }
  RUTILE_ASSIGN_OR_RETURN(const FieldType type, FieldType::Of(expr.field_type()));
  return BuildAs(expr, type.eval_type);
}

Result<ExpressionPtr> ExpressionBuilder::BuildAs(const tipb::Expr& expr, EvalType eval_type) {
  if (!context_.Reserve(kOperandBytes)) return context_.status();
  // TiDB sums the numbers of the ENUM in SUM(IF(c, e, ...)), not its names.
  if ((eval_type == EvalType::kInt || eval_type == EvalType::kReal) && HasEnumBranch(expr))
    return BuildBranchesAs(expr, eval_type);
  RUTILE_ASSIGN_OR_RETURN(ExpressionPtr built, BuildUnconverted(expr));
  RUTILE_ASSIGN_OR_RETURN(built, Convert(std::move(built), eval_type));
  if (expr.tp() != tipb::ScalarFunc || built->type().sql != SqlType::kFloat) return built;
  // TiDB computes a FLOAT in double precision, and rounds it before it aggregates or sorts it.
  FieldType type = built->type();
  return ApplyKernel<RoundToFloat>(std::move(built), std::move(type));
}

Result<ExpressionPtr> ExpressionBuilder::BuildBranchesAs(const tipb::Expr& expr,
                                                         EvalType eval_type) {
  AccountExpression(FieldType::Of(eval_type));
  RUTILE_ASSIGN_OR_RETURN(
      const Signature* signature,
      FindSignature(eval_type == EvalType::kInt ? tipb::CaseWhenInt : tipb::CaseWhenReal));
  Call call{.type = FieldType::Of(eval_type), .arguments = {}, .context = context_};
  const auto count = static_cast<std::size_t>(expr.children_size());
  for (const tipb::Expr& child : expr.children()) {
    const bool is_condition = IsConditionOf(*signature, call.arguments.size(), count);
    RUTILE_ASSIGN_OR_RETURN(call.arguments.emplace_back(),
                            is_condition ? BuildCondition(child) : BuildAs(child, eval_type));
  }
  return signature->make(std::move(call));
}

Result<ExpressionPtr> ExpressionBuilder::BuildCondition(const tipb::Expr& expr) {
  RUTILE_ASSIGN_OR_RETURN(ExpressionPtr built, BuildUnconverted(expr));
  return ToBoolean(std::move(built));
}

// Each type is compared with its own zero. A cast to a number would round small values to zero.
Result<ExpressionPtr> ExpressionBuilder::ToBoolean(ExpressionPtr from) {
  const FieldType truth = FieldType::Of(EvalType::kInt);
  switch (from->type().eval_type) {
    case EvalType::kInt: return from;
    case EvalType::kDecimal: return ApplyKernel<IsNotZero<Decimal>>(std::move(from), truth);
    case EvalType::kDateTime: return ApplyKernel<IsNotZero<DateTime>>(std::move(from), truth);
    case EvalType::kDuration: return ApplyKernel<IsNotZero<Duration>>(std::move(from), truth);
    case EvalType::kJson: return ApplyKernel<IsNotZero<Json>>(std::move(from), truth);
    case EvalType::kVector: return ApplyKernel<IsNotZero<Vector>>(std::move(from), truth);
    case EvalType::kReal:
    case EvalType::kString: break;
  }
  RUTILE_ASSIGN_OR_RETURN(ExpressionPtr real, Convert(std::move(from), EvalType::kReal));
  return ApplyKernel<IsNotZero<double>>(std::move(real), truth);
}

Result<ExpressionPtr> ExpressionBuilder::BuildUnconverted(const tipb::Expr& expr) {
  RUTILE_RETURN_IF_ERROR(context_.status());
  if (expr.tp() == tipb::ColumnRef) return BuildColumn(expr);
  return expr.tp() == tipb::ScalarFunc ? BuildFunction(expr) : BuildConstant(expr);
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
  FieldType type = fits ? std::move(named).value() : input_[index];
  AccountExpression(type, /*has_own_column=*/false);
  return ExpressionPtr(std::make_unique<ColumnReference>(std::move(type), index));
}

Result<ExpressionPtr> ExpressionBuilder::BuildConstant(const tipb::Expr& expr) {
  RUTILE_ASSIGN_OR_RETURN(FieldType type, FieldType::Of(expr.field_type()));
  if (expr.tp() == tipb::Null) {
    AccountExpression(type);
    return ExpressionPtr(std::make_unique<Constant>(std::move(type)));
  }
  const std::optional<EvalType> eval_type = EvalTypeOfConstant(expr.tp());
  if (!eval_type) {
    return Status(Code::kUnimplemented,
                  "expressions of type " + std::to_string(expr.tp()) + " are not supported here");
  }
  if (type.eval_type != *eval_type) {
    type = FieldType::Of(*eval_type);
    type.is_unsigned = expr.tp() == tipb::Uint64 || expr.tp() == tipb::MysqlBit;
  }
  AccountExpression(type);
  row_cost_.plan_string_bytes += expr.val().size();
  auto constant = std::make_unique<Constant>(std::move(type));
  if (constant->Set(expr.tp(), expr.val(), context_)) return ExpressionPtr(std::move(constant));
  return Status(Code::kInvalidArgument,
                "a constant of type " + tipb::ExprType_Name(expr.tp()) + " cannot be decoded");
}

Result<ExpressionPtr> ExpressionBuilder::BuildFunction(const tipb::Expr& expr) {
  RUTILE_ASSIGN_OR_RETURN(const Signature* signature, FindSignature(expr.sig()));
  RUTILE_ASSIGN_OR_RETURN(FieldType type, FieldType::Of(expr.field_type()));
  if (type.eval_type != signature->result)
    return InvalidCallError(expr.sig(), "has the wrong return type");
  if (signature->uses_collation) RUTILE_RETURN_IF_ERROR(type.collation.CheckSupported());
  AccountExpression(type);
  // Other functions have other metadata, which could be large.
  constexpr std::size_t kMaxMetadataBytes = 64;
  tipb::InUnionMetadata metadata;
  Call call{.type = std::move(type),
            .arguments = {},
            .context = context_,
            .is_in_union = expr.val().size() <= kMaxMetadataBytes &&
                           metadata.ParseFromString(expr.val()) && metadata.in_union()};
  const auto count = static_cast<std::size_t>(expr.children_size());
  if (!signature->argument(0, count)) {
    return InvalidCallError(expr.sig(), fmt::format("does not take {} arguments", count));
  }
  for (const tipb::Expr& child : expr.children()) {
    const RowCost before = row_cost_;
    RUTILE_ASSIGN_OR_RETURN(ExpressionPtr argument, BuildUnconverted(child));
    if (expr.sig() == tipb::CastStringAsInt && argument->type().is_hybrid()) {
      signature = Signatures::Supported().Find(tipb::CastIntAsInt);
    }
    if (IsConditionOf(*signature, call.arguments.size(), count)) {
      RUTILE_ASSIGN_OR_RETURN(argument, ToBoolean(std::move(argument)));
    }
    const EvalType eval_type = *signature->argument(call.arguments.size(), count);
    RUTILE_ASSIGN_OR_RETURN(argument, Convert(std::move(argument), eval_type));
    // IN searches its constants in place, so they need no memory per row.
    if (signature->function == "in" && !call.arguments.empty() && argument->constant() != nullptr) {
      row_cost_ = before;
    }
    call.arguments.push_back(std::move(argument));
  }
  return signature->make(std::move(call));
}

Result<ExpressionPtr> ExpressionBuilder::Convert(ExpressionPtr from, EvalType eval_type) {
  const FieldType& type = from->type();
  if (type.eval_type == eval_type) return from;
  FieldType to = FieldType::Of(eval_type);
  if (const Column* constant = from->constant(); constant != nullptr && constant->is_null(0)) {
    AccountExpression(to);
    return ExpressionPtr(std::make_unique<Constant>(std::move(to)));
  }
  if (eval_type != EvalType::kString || !type.is_hybrid()) {
    const int cast = CastSignature(type.eval_type, eval_type);
    return Apply(cast, std::move(from), std::move(to));
  }
  to.collation = type.collation;
  return ApplyKernel<CastHybridAsString>(std::move(from), std::move(to));
}

Result<ExpressionPtr> ExpressionBuilder::Apply(int signature, ExpressionPtr argument,
                                               FieldType type) {
  AccountExpression(type);
  RUTILE_ASSIGN_OR_RETURN(const Signature* found, FindSignature(signature));
  Call call{.type = std::move(type), .arguments = {}, .context = context_};
  call.arguments.push_back(std::move(argument));
  return found->make(std::move(call));
}

}  // namespace rutile::cop
