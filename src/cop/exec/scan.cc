#include "cop/exec/scan.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "crypto/digest.h"

namespace rutile::cop {

Scan::Scan(std::vector<FieldType> types, Context& context)
    : types_(std::move(types)), context_(context), cells_(context.memory()) {
  for (const FieldType& type : types_) columns_.emplace_back(type.kind);
  for (const Column& column : columns_) batch_.columns.push_back(&column);
}

Result<std::vector<FieldType>> Scan::TypesOf(const ColumnInfos& columns, const ColumnIds& primary,
                                             Context& context) {
  constexpr int kMostColumns = 8192;  // Twice of what a table of TiDB's can have.
  if (std::max(columns.size(), primary.size()) > kMostColumns) {
    return Status(Code::kInvalidArgument,
                  fmt::format("a scan of more than {} columns", kMostColumns));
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

void Scan::Add(std::string_view key, std::string_view value, mvcc::Timestamp commit) {
  if (context_.has_failed()) return;
  if (rows_ == room_) {
    const std::size_t room = std::max<std::size_t>(2 * room_, 8);
    if (!cells_.GrowTo(room * (RowBytes(types_) + 2 * sizeof(std::uint32_t)))) return;
    room_ = room;
    for (Column& column : columns_) column.Resize(room_);
  }
  if (Decode(key, value, commit)) {
    ++rows_;
    return;
  }
  constexpr std::size_t kShown = 128;
  context_.Abort(Status(Code::kCorruption,
                        "the pair with the key " + crypto::ToHex(key.substr(0, kShown)) +
                            " (hexadecimal) does not have the columns that the plan names; ADMIN "
                            "CHECK TABLE tells more"));
}

const Batch& Scan::TakeBatch() {
  batch_.size = std::exchange(rows_, 0);
  batch_.rows = FirstRows(batch_.size, &numbers_);
  return batch_;
}

}  // namespace rutile::cop
