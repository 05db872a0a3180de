#include "cop/expr/node_factory.h"

#include <fmt/core.h>

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "cop/codec/datum.h"
#include "cop/codec/decimal_formats.h"

namespace rutile::cop {
namespace {

// The memory of one expression, without its column.
constexpr std::size_t kExpressionBytes = 320;

class ColumnReference final : public Expression {
 public:
  ColumnReference(FieldType type, std::size_t index) : Expression(std::move(type)), index_(index) {}
  const Column& Evaluate(const Batch& batch, Rows /*rows*/) override {
    return *batch.columns[index_];
  }

 private:
  const std::size_t index_;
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
      case tipb::MysqlDecimal: return SetDecimal(bytes);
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
  // As in TiDB, the value is padded to the scale of its type.
  bool SetDecimal(std::string_view bytes) {
    const std::optional<Decimal> number = ConsumeDecimal(&bytes);
    if (!number) return false;
    values_.Set(0, number->Rounded(std::max(number->scale(), type().scale)));
    return true;
  }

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

}  // namespace

ExpressionPtr NodeFactory::MakeColumnReference(FieldType type, std::size_t index) {
  Account(type, /*has_own_column=*/false);
  return std::make_unique<ColumnReference>(std::move(type), index);
}

ExpressionPtr NodeFactory::MakeNull(FieldType type) {
  Account(type);
  return std::make_unique<Constant>(std::move(type));
}

Result<ExpressionPtr> NodeFactory::MakeConstant(const tipb::Expr& expr) {
  RUTILE_ASSIGN_OR_RETURN(FieldType type, FieldType::Of(expr.field_type()));
  if (expr.tp() == tipb::Null) return MakeNull(std::move(type));
  const std::optional<EvalType> eval_type = EvalTypeOfConstant(expr.tp());
  if (!eval_type) {
    return Status(Code::kUnimplemented, fmt::format("expressions of type {} are not supported here",
                                                    static_cast<int>(expr.tp())));
  }
  if (type.eval_type != *eval_type) {
    type = FieldType::Of(*eval_type);
    type.is_unsigned = expr.tp() == tipb::Uint64 || expr.tp() == tipb::MysqlBit;
  }
  Account(type);
  row_cost_.plan_string_bytes += expr.val().size();
  auto constant = std::make_unique<Constant>(std::move(type));
  if (constant->Set(expr.tp(), expr.val(), context_)) return ExpressionPtr(std::move(constant));
  return Status(Code::kInvalidArgument,
                "a constant of type " + tipb::ExprType_Name(expr.tp()) + " cannot be decoded");
}

ExpressionPtr NodeFactory::MakeFunction(FunctionMaker make, Call call) {
  Account(call.type);
  return make(std::move(call));
}

void NodeFactory::Account(const FieldType& type, bool has_own_column) {
  context_.Reserve(kExpressionBytes);
  if (IsByteView(type.eval_type)) ++row_cost_.strings;
  row_cost_.plan_string_bytes += type.max_string_bytes();
  if (!has_own_column) return;
  ++row_cost_.columns;
  // The column and two lists of rows may each have twice the capacity that they need.
  row_cost_.cell_bytes += 2 * (CellBytes(type.eval_type) + 2 * sizeof(std::uint32_t));
  // A cast to BINARY(n) pads its result, or returns NULL if that would be too large.
  const auto padded_bytes = static_cast<std::size_t>(std::max(type.length, 0));
  if (type.is_binary && type.sql == SqlType::kChar && padded_bytes <= kMaxAllowedPacket) {
    row_cost_.plan_string_bytes += padded_bytes;
  }
}

}  // namespace rutile::cop
