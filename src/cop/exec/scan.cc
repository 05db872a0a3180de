#include "cop/exec/scan.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "base/hex.h"

namespace rutile::cop {

Scan::Scan(std::vector<FieldType> types, Context& context)
    : types_(std::move(types)), context_(context), cells_(context.memory()) {
  for (const FieldType& type : types_) columns_.emplace_back(type.eval_type);
  for (const Column& column : columns_) batch_.columns.push_back(&column);
}

Result<std::vector<FieldType>> Scan::TypesOf(const ColumnInfos& columns, const ColumnIds& primary,
                                             Context& context) {
  constexpr int kMaxColumns = 8192;  // Twice the limit of a TiDB table.
  if (std::max(columns.size(), primary.size()) > kMaxColumns) {
    return Status(Code::kInvalidArgument,
                  fmt::format("a scan cannot have more than {} columns", kMaxColumns));
  }
  constexpr std::size_t kColumnBytes = 512;
  if (!context.Reserve(static_cast<std::size_t>(columns.size()) * kColumnBytes))
    return context.status();
  std::vector<FieldType> types;
  for (const tipb::ColumnInfo& column : columns) {
    RUTILE_ASSIGN_OR_RETURN(FieldType type, FieldType::Of(column));
    const std::int64_t id = column.column_id();
    if (id < kHandleColumn && !IsTableIdColumn(id) && id != kCommitTsColumn) {
      return Status(Code::kUnimplemented,
                    fmt::format("the special column {} is not supported", id));
    }
    types.push_back(std::move(type));
  }
  return types;
}

void Scan::Add(std::string_view key, std::string_view value, mvcc::Timestamp commit_ts) {
  if (context_.has_failed()) return;
  if (rows_ == row_capacity_) {
    const std::size_t capacity = std::max<std::size_t>(2 * row_capacity_, 8);
    if (!cells_.GrowTo(capacity * (RowBytes(types_) + 2 * sizeof(std::uint32_t)))) return;
    row_capacity_ = capacity;
    for (Column& column : columns_) column.Resize(row_capacity_);
  }
  if (Decode(key, value, commit_ts)) {
    ++rows_;
    return;
  }
  constexpr std::size_t kMaxShownBytes = 128;
  context_.Abort(Status(Code::kCorruption, "the pair with the key " +
                                               ToHex(key.substr(0, kMaxShownBytes)) +
                                               " (hexadecimal) does not have the columns that the "
                                               "plan requests; run ADMIN CHECK TABLE for details"));
}

const Batch& Scan::TakeBatch() {
  batch_.size = std::exchange(rows_, 0);
  batch_.rows = SelectAllRows(batch_.size, &row_indexes_);
  return batch_;
}

}  // namespace rutile::cop
