#pragma once

#include <cstdint>
#include <initializer_list>
#include <string>
#include <utility>
#include <vector>

#include "codec/integers.h"
#include "cop/codec/datum.h"
#include "cop/codec/decimal_formats.h"
#include "cop/request_handler.h"
#include "proto/tipb.pb.h"

// Test helpers that build DAG requests and rows as TiDB does, and run request handlers on them.
namespace rutile::cop::testing {

inline constexpr int kBinCollation = -46;
inline constexpr int kGeneralCollation = -45;
// The flags that TiDB sends for a SELECT. They make truncation a warning.
inline constexpr std::uint64_t kFlagsOfSelect = 2 | 32 | 64 | 128 | 256;

class FrozenClock final : public Clock {
 public:
  Instant Now() const override { return {}; }
  std::uint64_t WallMillis() const override { return 0; }
};

// Returns resources that no test runs out of.
inline Resources AmpleResources() {
  static MemoryBudget memory(SIZE_MAX / 2);
  static const FrozenClock clock;
  return {.memory = memory, .clock = clock};
}

inline tipb::FieldType TypeOf(SqlType sql, int length = -1, int scale = -1) {
  tipb::FieldType type;
  type.set_tp(static_cast<int>(sql));
  type.set_flen(length);
  type.set_decimal(scale);
  type.set_collate(kBinCollation);
  return type;
}

inline tipb::FieldType UnsignedType() {
  tipb::FieldType type = TypeOf(SqlType::kBigInt);
  type.set_flag(32);
  return type;
}

inline std::string ComparableInt(std::int64_t value) {
  std::string bytes;
  codec::PutBigEndian64(&bytes, static_cast<std::uint64_t>(value) ^ std::uint64_t{1} << 63);
  return bytes;
}

inline tipb::Expr Node(tipb::ExprType what, const tipb::FieldType& type,
                       const std::string& value = "",
                       std::initializer_list<tipb::Expr> children = {}) {
  tipb::Expr expr;
  expr.set_tp(what);
  expr.set_val(value);
  *expr.mutable_field_type() = type;
  for (const tipb::Expr& child : children) *expr.add_children() = child;
  return expr;
}

inline tipb::Expr IntConstant(std::int64_t value,
                              const tipb::FieldType& type = TypeOf(SqlType::kBigInt)) {
  return Node(tipb::Int64, type, ComparableInt(value));
}

inline tipb::Expr StringConstant(const std::string& text) {
  return Node(tipb::String, TypeOf(SqlType::kVarString), text);
}

inline tipb::Expr DecimalConstant(const std::string& text) {
  std::string bytes;
  PutDecimal(Decimal::Parse(text).value, 0, &bytes);
  return Node(tipb::MysqlDecimal, TypeOf(SqlType::kDecimal), bytes);
}

inline tipb::Expr NullConstant() { return Node(tipb::Null, TypeOf(SqlType::kBigInt)); }

inline tipb::Expr ColumnAt(std::int64_t index, SqlType sql = SqlType::kBigInt) {
  return Node(tipb::ColumnRef, TypeOf(sql), ComparableInt(index));
}

inline tipb::Expr Apply(int signature, std::initializer_list<tipb::Expr> arguments,
                        const tipb::FieldType& type = TypeOf(SqlType::kBigInt)) {
  tipb::Expr expr = Node(tipb::ScalarFunc, type, "", arguments);
  expr.set_sig(static_cast<tipb::ScalarFuncSig>(signature));
  return expr;
}

inline tipb::ColumnInfo ColumnOf(std::int64_t id, SqlType sql, int collation = kBinCollation) {
  tipb::ColumnInfo column;
  column.set_column_id(id);
  column.set_tp(static_cast<int>(sql));
  column.set_decimal(-1);
  column.set_collation(collation);
  column.set_pk_handle(id == -1);
  return column;
}

inline std::string RowKey(std::int64_t handle, std::int64_t table = 7) {
  return std::string("t").append(ComparableInt(table)).append("_r").append(ComparableInt(handle));
}

// Returns a row in format v2 with an integer in column 1 and a string in column 2.
inline std::string RowOf(std::int64_t number, const std::string& text) {
  std::string row("\x80\0\2\0\0\0\1\2\x08\0", 10);
  row.push_back(static_cast<char>(8 + text.size()));
  row.push_back(static_cast<char>((8 + text.size()) >> 8));
  codec::PutFixed64(&row, static_cast<std::uint64_t>(number));
  return row + text;
}

// Returns a plan that scans the handle and the two columns of RowOf(), and outputs the first
// `outputs` columns of its last executor.
inline tipb::DAGRequest ScanOfRows(std::uint32_t outputs = 3) {
  tipb::DAGRequest plan;
  plan.set_flags(kFlagsOfSelect);
  tipb::TableScan* scan = plan.add_executors()->mutable_tbl_scan();
  *scan->add_columns() = ColumnOf(-1, SqlType::kBigInt);
  *scan->add_columns() = ColumnOf(1, SqlType::kBigInt);
  *scan->add_columns() = ColumnOf(2, SqlType::kVarString);
  for (std::uint32_t i = 0; i < outputs; ++i) plan.add_output_offsets(i);
  return plan;
}

inline tipb::Executor* AddExecutor(tipb::DAGRequest* plan, tipb::ExecType type) {
  tipb::Executor* executor = plan->add_executors();
  executor->set_tp(type);
  return executor;
}

// Returns the key of an entry of a non-unique index on one integer column.
inline std::string IndexEntryKey(std::int64_t number, std::int64_t handle, std::int64_t table = 7) {
  return std::string("t")
      .append(ComparableInt(table))
      .append("_i")
      .append(ComparableInt(1))
      .append("\3")
      .append(ComparableInt(number))
      .append("\3")
      .append(ComparableInt(handle));
}

// Returns a plan that scans such an index and looks up the rows of ScanOfRows(). It hands back the
// handles of the rows that it does not look up.
inline tipb::DAGRequest LookUpOfRows(std::uint32_t outputs = 3) {
  tipb::DAGRequest plan = ScanOfRows(outputs);
  tipb::Executor* index = AddExecutor(&plan, tipb::TypeIndexScan);
  index->set_parent_idx(2);
  *index->mutable_idx_scan()->add_columns() = ColumnOf(1, SqlType::kBigInt);
  *index->mutable_idx_scan()->add_columns() = ColumnOf(-1, SqlType::kBigInt);
  plan.mutable_executors()->SwapElements(0, 1);
  AddExecutor(&plan, tipb::TypeIndexLookUp);
  tipb::IntermediateOutputChannel* channel = plan.add_intermediate_output_channels();
  channel->set_executor_idx(2);
  channel->add_output_offsets(1);
  return plan;
}

using Pairs = std::vector<std::pair<std::string, std::string>>;

// Runs a handler as Query does, without an engine. The pairs have the commit timestamps 100, 101
// and so on.
inline Result<std::string> RunHandler(Result<RequestHandlerPtr> made, const Pairs& pairs) {
  RUTILE_RETURN_IF_ERROR(made.status());
  RequestHandler& handler = *made.value();
  for (std::size_t next = 0; next < pairs.size() && handler.wanted_rows() > 0;) {
    std::size_t bytes = 0;
    for (std::size_t left = handler.wanted_rows();
         left > 0 && bytes < handler.wanted_bytes() && next < pairs.size(); --left, ++next) {
      bytes += pairs[next].first.size() + pairs[next].second.size();
      handler.Consume(pairs[next].first, pairs[next].second, mvcc::Timestamp(100 + next));
    }
    RUTILE_RETURN_IF_ERROR(handler.EndBatch());
  }
  return handler.Finish();
}

inline std::string FormatDatum(std::string_view datum) {
  if (const std::optional<std::int64_t> number = DecodeIntDatum(datum)) {
    const bool is_unsigned = datum.front() == static_cast<char>(DatumFlag::kUvarint);
    return is_unsigned ? std::to_string(static_cast<std::uint64_t>(*number))
                       : std::to_string(*number);
  }
  std::string_view body = datum.substr(1);
  switch (static_cast<DatumFlag>(datum.front())) {
    case DatumFlag::kNull: return "NULL";
    case DatumFlag::kDecimal: return ConsumeDecimal(&body)->ToString();
    case DatumFlag::kReal: return std::to_string(DecodeComparableReal(body.data()));
    default: {
      codec::Reader reader(body);
      reader.Varint();
      return std::string("'").append(reader.rest()).append("'");
    }
  }
}

// Formats a response in the default encoding: each value followed by a space, the rows that were
// handed back after a bar, and then the warning codes. For a failed request, returns only the
// error.
inline std::string FormatResponse(const Result<std::string>& answer) {
  if (!answer.ok()) return answer.status().ToString();
  tipb::SelectResponse response;
  if (!response.ParseFromString(answer.value())) return "invalid response";
  if (response.has_error()) return "error " + std::to_string(response.error().code());
  std::string shown;
  const auto show = [&shown](const auto& chunks) {
    for (const tipb::Chunk& chunk : chunks) {
      for (std::string_view rest = chunk.rows_data(); !rest.empty();) {
        shown.append(FormatDatum(ConsumeDatum(&rest).value())).append(" ");
      }
    }
  };
  show(response.chunks());
  for (const tipb::IntermediateOutput& output : response.intermediate_outputs()) {
    shown.append("| ");
    show(output.chunks());
  }
  for (const tipb::Error& warning : response.warnings()) {
    shown.append("warning ").append(std::to_string(warning.code())).append(" ");
  }
  return shown;
}

inline Result<std::string> RunDag(const tipb::DAGRequest& plan, const Pairs& pairs) {
  return RunHandler(MakeDagHandler(plan.SerializeAsString(), AmpleResources()), pairs);
}

inline std::string Select(const tipb::DAGRequest& plan, const Pairs& pairs) {
  return FormatResponse(RunDag(plan, pairs));
}

}  // namespace rutile::cop::testing
