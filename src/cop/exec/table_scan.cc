#include <fmt/core.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "cop/codec/row.h"
#include "cop/exec/scan.h"

namespace rutile::cop {
namespace {

// Where a column's value comes from.
struct ColumnSource {
  enum class From : std::uint8_t { kRow, kHandle, kTableId, kCommitTs };
  From from = From::kRow;
  std::int64_t id = 0;
  // For a row that lacks it: its place in the clustered key, which has it then, or else the datum
  // that it has had since it was added to the table.
  std::optional<std::size_t> key_place = {};
  std::string fallback = {};
};

class TableScan final : public Scan {
 public:
  TableScan(std::vector<FieldType> types, std::vector<ColumnSource> sources, Context& context)
      : Scan(std::move(types), context),
        sources_(std::move(sources)),
        needs_values_(std::ranges::count(sources_, ColumnSource::From::kRow, &ColumnSource::from) >
                      0) {}

  bool needs_values() const override { return needs_values_; }
  bool needs_commit_ts() const override {
    return std::ranges::count(sources_, ColumnSource::From::kCommitTs, &ColumnSource::from) > 0;
  }
  std::size_t default_bytes() const override {
    std::size_t bytes = 0;
    for (const ColumnSource& source : sources_) bytes += source.fallback.size();
    return bytes;
  }

 private:
  bool Decode(std::string_view key, std::string_view value, mvcc::Timestamp commit) override {
    if (!IsTableKey(key, "_r") || (needs_values_ && !row_.Open(value))) return false;
    for (std::size_t i = 0; i < sources_.size(); ++i) {
      if (!DecodeColumn(sources_[i], key, commit, cell(i))) return false;
    }
    return true;
  }

  bool DecodeColumn(const ColumnSource& source, std::string_view key, mvcc::Timestamp commit,
                    const Cell& to) const {
    if (source.from == ColumnSource::From::kHandle) {
      return key.size() == kIntRowKeyBytes && to.SetNumber(DecodeSortedInt(&key[kTableKeyBytes]));
    }
    if (source.from == ColumnSource::From::kTableId) return to.SetNumber(DecodeSortedInt(&key[1]));
    if (source.from == ColumnSource::From::kCommitTs) {
      return to.SetNumber(static_cast<std::int64_t>(commit.value()));
    }
    const Row::Found found = row_.Read(source.id, to);
    if (found != Row::Found::kAbsent) return found == Row::Found::kValue;
    if (!source.key_place) return !source.fallback.empty() && to.SetDatum(source.fallback);
    key.remove_prefix(kTableKeyBytes);
    std::optional<std::string_view> datum;
    for (std::size_t i = 0; i <= *source.key_place; ++i) datum = TakeDatum(&key);
    return datum && to.SetDatum(*datum);
  }

  const std::vector<ColumnSource> sources_;
  const bool needs_values_;
  Row row_;
};

}  // namespace

Result<std::unique_ptr<Scan>> Scan::OfTable(const ColumnInfos& columns, const ColumnIds& primary,
                                            Context& context) {
  RUTILE_ASSIGN_OR_RETURN(std::vector<FieldType> types, TypesOf(columns, primary, context));
  std::vector<ColumnSource> sources;
  for (const tipb::ColumnInfo& column : columns) {
    ColumnSource source{.id = column.column_id(), .fallback = column.default_val()};
    if (std::string_view rest = source.fallback; !rest.empty() && !TakeDatum(&rest)) {
      return Status(Code::kInvalidArgument,
                    fmt::format("the default value of column {} is no datum", source.id));
    }
    if (source.fallback.empty() && !types[sources.size()].is_not_null) {
      source.fallback.push_back(static_cast<char>(DatumFlag::kNull));
    }
    if (const auto place = std::ranges::find(primary, source.id); place != primary.end()) {
      source.key_place = place - primary.begin();
    } else if (IsTableIdColumn(source.id)) {
      source.from = ColumnSource::From::kTableId;
    } else if (source.id == kCommitTsColumn) {
      source.from = ColumnSource::From::kCommitTs;
    } else if (column.pk_handle() || source.id == kHandleColumn) {
      source.from = ColumnSource::From::kHandle;
    }
    sources.push_back(std::move(source));
  }
  return std::unique_ptr<Scan>(
      std::make_unique<TableScan>(std::move(types), std::move(sources), context));
}

}  // namespace rutile::cop
