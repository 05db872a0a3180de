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
// What an operator keeps for each of its expressions: types, columns and an aggregate.
constexpr std::size_t kOperandBytes = 768;

class ColumnReference final : public Expression {
 public:
  ColumnReference(FieldType type, std::size_t place) : Expression(std::move(type)), place_(place) {}
  const Column& Evaluate(const Batch& batch, Rows /*rows*/) override {
    return *batch.columns[place_];
  }

 private:
  const std::size_t place_;
};

class Constant final : public Expression {
 public:
  // NULL, until it is set.
  explicit Constant(FieldType type) : Expression(std::move(type)), values_(this->type().kind) {
    values_.Resize(1);
  }

  // False: these are not the bytes of such a constant.
  bool Set(tipb::ExprType encoding, std::string_view bytes, Context& context) {
    const Cell cell{.column = values_, .type = type(), .context = context};
    const bool is_word = bytes.size() == sizeof(std::uint64_t);
    switch (encoding) {
      case tipb::Int64:
      case tipb::MysqlDuration: return is_word && cell.SetNumber(DecodeSortedInt(bytes.data()));
      case tipb::Uint64:
      case tipb::MysqlEnum:
      case tipb::MysqlTime:
      case tipb::MysqlBit: return bytes.size() <= sizeof(Int) && cell.SetNumber(BigEndian(bytes));
      case tipb::Float32:
      case tipb::Float64: return is_word && cell.SetReal(DecodeSortedReal(bytes.data()));
      case tipb::MysqlDecimal: values_.Set(0, TakeDecimal(&bytes)); return !values_.is_null(0);
      default:
        text_ = bytes;
        values_.Set(0, Text(text_));
        return true;
    }
  }

  const Column& Evaluate(const Batch& batch, Rows /*rows*/) override {
    while (values_.size() < batch.size) values_.Append(values_, 0, nullptr);
    return values_;
  }
  const Column* constant() const override { return &values_; }

 private:
  static Int BigEndian(std::string_view bytes) {
    std::uint64_t number = 0;
    for (const char byte : bytes) number = number << 8 | static_cast<unsigned char>(byte);
    return static_cast<Int>(number);
  }

  std::string text_;
  Column values_;
};

std::optional<Text> TextOfHybrid(const Function& call, const Int& number) {
  return call.context().Keep(call.argument_type(0).TextOf(static_cast<std::uint64_t>(number)));
}

template <class T>
std::optional<Int> IsNotZero(const Function& /*call*/, const T& value) {
  return Truth(value != T());
}

std::optional<double> RoundToFloat(const Function& /*call*/, const double& real) {
  return static_cast<float>(real);
}

// Returns whether the argument at `place` of a call is used as a truth value.
bool IsConditionOf(const Signature& signature, std::size_t place, std::size_t count) {
  const std::string_view name = signature.function;
  if (name == "if" || name == "case") return place % 2 == 0 && place + 1 < count;
  return name == "and" || name == "or" || name == "xor";
}

// Returns whether `expr` is an IF or CASE of strings that has an ENUM or SET as a branch.
bool HasEnumBranch(const tipb::Expr& expr) {
  if (expr.tp() != tipb::ScalarFunc ||
      (expr.sig() != tipb::IfString && expr.sig() != tipb::CaseWhenString)) {
    return false;
  }
  for (int place = 0; place < expr.children_size(); ++place) {
    const int sql = expr.children(place).field_type().tp();
    const bool is_branch = place % 2 == 1 || place + 1 == expr.children_size();
    if (is_branch &&
        (sql == static_cast<int>(SqlType::kEnum) || sql == static_cast<int>(SqlType::kSet)))
      return true;
  }
  return false;
}

std::optional<Kind> KindOfConstant(tipb::ExprType encoding) {
  switch (encoding) {
    case tipb::Int64:
    case tipb::Uint64:
    case tipb::MysqlBit:
    case tipb::MysqlEnum: return Kind::kInt;
    case tipb::Float32:
    case tipb::Float64: return Kind::kReal;
    case tipb::MysqlDecimal: return Kind::kDecimal;
    case tipb::String:
    case tipb::Bytes:
    case tipb::MysqlJson:
    case tipb::TiDBVectorFloat32: return Kind::kString;
    case tipb::MysqlTime: return Kind::kTime;
    case tipb::MysqlDuration: return Kind::kDuration;
    default: return std::nullopt;
  }
}

std::string SignatureName(int id) {
  return tipb::ScalarFuncSig_IsValid(id) ? tipb::ScalarFuncSig_Name(id) : std::to_string(id);
}

Result<const Signature*> FindSignature(int id) {
  if (const Signature* signature = Signatures::Served().Find(id)) return signature;
  return Status(Code::kUnimplemented,
                "the function " + SignatureName(id) +
                    " is not supported by Rutile's coprocessor; have TiDB compute it: run what "
                    "`rutile tidb-sql` prints");
}

Status BadCall(int id, const std::string& what) {
  return Status(Code::kInvalidArgument, "the function " + SignatureName(id) + " " + what);
}

}  // namespace

template <auto kKernel>
ExpressionPtr ExpressionBuilder::ApplyKernel(ExpressionPtr argument, FieldType type) {
  Count(type);
  Call call{.type = std::move(type), .arguments = {}, .context = context_};
  call.arguments.push_back(std::move(argument));
  return std::make_unique<Unary<kKernel>>(std::move(call));
}

void ExpressionBuilder::Count(const FieldType& type, bool has_own_column) {
  // A refusal ends the build at the next expression.
  context_.Reserve(kExpressionBytes);
  if (type.kind == Kind::kString) ++row_cost_.strings;
  row_cost_.plan_string_bytes += type.max_text_bytes();
  if (!has_own_column) return;
  ++row_cost_.columns;
  // The column and two lists of rows may each have twice the capacity that they need.
  row_cost_.cell_bytes += 2 * (CellBytes(type.kind) + 2 * sizeof(std::uint32_t));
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
  return BuildAs(expr, type.kind);
}

Result<ExpressionPtr> ExpressionBuilder::BuildAs(const tipb::Expr& expr, Kind kind) {
  if (!context_.Reserve(kOperandBytes)) return context_.status();
  // TiDB sums the numbers of the ENUM in SUM(IF(c, e, ...)), not its names.
  if ((kind == Kind::kInt || kind == Kind::kReal) && HasEnumBranch(expr))
    return BuildBranchesAs(expr, kind);
  RUTILE_ASSIGN_OR_RETURN(ExpressionPtr built, BuildAsItIs(expr));
  RUTILE_ASSIGN_OR_RETURN(built, Convert(std::move(built), kind));
  if (expr.tp() != tipb::ScalarFunc || built->type().sql != SqlType::kFloat) return built;
  // TiDB computes a FLOAT in double precision, and rounds it before it aggregates or sorts it.
  FieldType type = built->type();
  return ApplyKernel<RoundToFloat>(std::move(built), std::move(type));
}

Result<ExpressionPtr> ExpressionBuilder::BuildBranchesAs(const tipb::Expr& expr, Kind kind) {
  Count(FieldType::Of(kind));
  RUTILE_ASSIGN_OR_RETURN(
      const Signature* signature,
      FindSignature(kind == Kind::kInt ? tipb::CaseWhenInt : tipb::CaseWhenReal));
  Call call{.type = FieldType::Of(kind), .arguments = {}, .context = context_};
  const auto count = static_cast<std::size_t>(expr.children_size());
  for (const tipb::Expr& child : expr.children()) {
    const bool is_condition = IsConditionOf(*signature, call.arguments.size(), count);
    RUTILE_ASSIGN_OR_RETURN(call.arguments.emplace_back(),
                            is_condition ? BuildCondition(child) : BuildAs(child, kind));
  }
  return signature->make(std::move(call));
}

Result<ExpressionPtr> ExpressionBuilder::BuildCondition(const tipb::Expr& expr) {
  RUTILE_ASSIGN_OR_RETURN(ExpressionPtr built, BuildAsItIs(expr));
  return ToTruth(std::move(built));
}

// Each kind is compared with its own zero. A conversion to a number would round small values away.
Result<ExpressionPtr> ExpressionBuilder::ToTruth(ExpressionPtr from) {
  if (from->type().is_opaque()) {
    return Status(Code::kUnimplemented,
                  "JSON or a vector as a condition is not supported; compare it with something");
  }
  const FieldType truth = FieldType::Of(Kind::kInt);
  switch (from->type().kind) {
    case Kind::kInt: return from;
    case Kind::kDecimal: return ApplyKernel<IsNotZero<Decimal>>(std::move(from), truth);
    case Kind::kTime: return ApplyKernel<IsNotZero<DateTime>>(std::move(from), truth);
    case Kind::kDuration: return ApplyKernel<IsNotZero<Duration>>(std::move(from), truth);
    case Kind::kReal:
    case Kind::kString: break;
  }
  RUTILE_ASSIGN_OR_RETURN(ExpressionPtr real, Convert(std::move(from), Kind::kReal));
  return ApplyKernel<IsNotZero<double>>(std::move(real), truth);
}

Result<ExpressionPtr> ExpressionBuilder::BuildAsItIs(const tipb::Expr& expr) {
  RUTILE_RETURN_IF_ERROR(context_.status());
  if (expr.tp() == tipb::ColumnRef) return BuildColumn(expr);
  return expr.tp() == tipb::ScalarFunc ? BuildFunction(expr) : BuildConstant(expr);
}

Result<ExpressionPtr> ExpressionBuilder::BuildColumn(const tipb::Expr& expr) {
  const bool is_word = expr.val().size() == sizeof(Int);
  const auto place = static_cast<std::size_t>(is_word ? DecodeSortedInt(expr.val().data()) : -1);
  if (place >= input_.size()) {
    return Status(
        Code::kInvalidArgument,
        fmt::format("an expression names a column beyond the {} that there are", input_.size()));
  }
  // The plan may look at it with another collation, or sign.
  Result<FieldType> named = FieldType::Of(expr.field_type());
  const bool fits = named.ok() && named.value().kind == input_[place].kind;
  FieldType type = fits ? std::move(named).value() : input_[place];
  Count(type, /*has_own_column=*/false);
  return ExpressionPtr(std::make_unique<ColumnReference>(std::move(type), place));
}

Result<ExpressionPtr> ExpressionBuilder::BuildConstant(const tipb::Expr& expr) {
  RUTILE_ASSIGN_OR_RETURN(FieldType type, FieldType::Of(expr.field_type()));
  if (expr.tp() == tipb::Null) {
    Count(type);
    return ExpressionPtr(std::make_unique<Constant>(std::move(type)));
  }
  const std::optional<Kind> kind = KindOfConstant(expr.tp());
  if (!kind) {
    return Status(Code::kUnimplemented,
                  "expressions of type " + std::to_string(expr.tp()) + " are not supported here");
  }
  if (type.kind != *kind) {
    type = FieldType::Of(*kind);
    type.is_unsigned = expr.tp() == tipb::Uint64 || expr.tp() == tipb::MysqlBit;
  }
  Count(type);
  row_cost_.plan_string_bytes += expr.val().size();
  auto constant = std::make_unique<Constant>(std::move(type));
  if (constant->Set(expr.tp(), expr.val(), context_)) return ExpressionPtr(std::move(constant));
  return Status(Code::kInvalidArgument,
                "a constant of type " + tipb::ExprType_Name(expr.tp()) + " cannot be read");
}

Result<ExpressionPtr> ExpressionBuilder::BuildFunction(const tipb::Expr& expr) {
  RUTILE_ASSIGN_OR_RETURN(const Signature* signature, FindSignature(expr.sig()));
  RUTILE_ASSIGN_OR_RETURN(FieldType type, FieldType::Of(expr.field_type()));
  if (type.kind != signature->result) return BadCall(expr.sig(), "is given a type that it has not");
  if (signature->collates) RUTILE_RETURN_IF_ERROR(type.collation.CheckServed());
  Count(type);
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
    return BadCall(expr.sig(), fmt::format("does not take {} arguments", count));
  }
  for (const tipb::Expr& child : expr.children()) {
    const RowCost before = row_cost_;
    RUTILE_ASSIGN_OR_RETURN(ExpressionPtr argument, BuildAsItIs(child));
    if (argument->type().is_opaque()) return BadCall(expr.sig(), "takes no JSON and no vectors");
    if (expr.sig() == tipb::CastStringAsInt && argument->type().is_hybrid()) {
      signature = Signatures::Served().Find(tipb::CastIntAsInt);
    }
    if (IsConditionOf(*signature, call.arguments.size(), count)) {
      RUTILE_ASSIGN_OR_RETURN(argument, ToTruth(std::move(argument)));
    }
    const Kind kind = *signature->argument(call.arguments.size(), count);
    RUTILE_ASSIGN_OR_RETURN(argument, Convert(std::move(argument), kind));
    // IN searches its constants where they are, so they fill no columns.
    if (signature->function == "in" && !call.arguments.empty() && argument->constant() != nullptr) {
      row_cost_ = before;
    }
    call.arguments.push_back(std::move(argument));
  }
  return signature->make(std::move(call));
}

Result<ExpressionPtr> ExpressionBuilder::Convert(ExpressionPtr from, Kind kind) {
  const FieldType& type = from->type();
  if (type.kind == kind) return from;
  FieldType to = FieldType::Of(kind);
  if (const Column* constant = from->constant(); constant != nullptr && constant->is_null(0)) {
    Count(to);
    return ExpressionPtr(std::make_unique<Constant>(std::move(to)));
  }
  if (type.is_opaque()) {
    return Status(Code::kUnimplemented, "computing with JSON or vectors is not supported");
  }
  if (kind != Kind::kString || !type.is_hybrid()) {
    const int cast = CastSignature(type.kind, kind);
    return Apply(cast, std::move(from), std::move(to));
  }
  to.collation = type.collation;
  return ApplyKernel<TextOfHybrid>(std::move(from), std::move(to));
}

Result<ExpressionPtr> ExpressionBuilder::Apply(int signature, ExpressionPtr argument,
                                               FieldType type) {
  Count(type);
  RUTILE_ASSIGN_OR_RETURN(const Signature* found, FindSignature(signature));
  Call call{.type = std::move(type), .arguments = {}, .context = context_};
  call.arguments.push_back(std::move(argument));
  return found->make(std::move(call));
}

}  // namespace rutile::cop
