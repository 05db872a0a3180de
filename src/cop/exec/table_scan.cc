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
  // If the row does not store the column, its value is the datum at `key_index` in the clustered
  // primary key, or otherwise `default_datum`, as for a column that was added later.
  std::optional<std::size_t> key_index = {};
  std::string default_datum = {};
  std::size_t position_hint = 0;  // See Row::Read().
};

// Decodes table rows, taking each column from the row's value, its key or its commit timestamp.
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
    for (const ColumnSource& source : sources_) bytes += source.default_datum.size();
    return bytes;
  }
  void AddDatumSizes(std::string_view key, std::span<std::int64_t> totals) const override {
    for (std::size_t i = 0; i < sources_.size(); ++i) {
      totals[i] += static_cast<std::int64_t>(DatumSize(sources_[i], key, types()[i]));
    }
  }

 private:
  std::size_t DatumSize(const ColumnSource& source, std::string_view key,
                        const FieldType& type) const {
    if (source.from != ColumnSource::From::kRow) return sizeof(std::int64_t);
    if (const std::optional<std::size_t> size = row_.DatumSize(source.id, type)) return *size;
    return AbsentDatum(source, key).size() - 1;
  }

  // Returns the datum of a column that the row does not store. It is empty if there is none.
  static std::string_view AbsentDatum(const ColumnSource& source, std::string_view key) {
    if (!source.key_index) return source.default_datum;
    key.remove_prefix(kTableKeyBytes);
    std::optional<std::string_view> datum;
    for (std::size_t i = 0; i <= *source.key_index; ++i) datum = ConsumeDatum(&key);
    return datum.value_or(std::string_view());
  }

  bool Decode(std::string_view key, std::string_view value, mvcc::Timestamp commit_ts) override {
    if (!IsTableKey(key, "_r") || (needs_values_ && !row_.Open(value))) return false;
    for (std::size_t i = 0; i < sources_.size(); ++i) {
      if (!DecodeColumn(sources_[i], key, commit_ts, cell(i))) return false;
    }
    return true;
  }

  bool DecodeColumn(ColumnSource& source, std::string_view key, mvcc::Timestamp commit_ts,
                    const Cell& to) const {
    if (source.from == ColumnSource::From::kHandle) {
      return key.size() == kIntRowKeyBytes &&
             to.SetNumber(DecodeComparableInt(&key[kTableKeyBytes]));
    }
    if (source.from == ColumnSource::From::kTableId)
      return to.SetNumber(DecodeComparableInt(&key[1]));
    if (source.from == ColumnSource::From::kCommitTs) {
      return to.SetNumber(static_cast<std::int64_t>(commit_ts.value()));
    }
    const Row::ReadResult found = row_.Read(source.id, to, &source.position_hint);
    if (found != Row::ReadResult::kAbsent) return found == Row::ReadResult::kValue;
    const std::string_view datum = AbsentDatum(source, key);
    return !datum.empty() && to.SetDatum(datum);
  }

  std::vector<ColumnSource> sources_;
  const bool needs_values_;
  Row row_;
};

}  // namespace

Result<std::unique_ptr<Scan>> Scan::OfTable(const ColumnInfos& columns, const ColumnIds& primary,
                                            Context& context) {
  RUTILE_ASSIGN_OR_RETURN(std::vector<FieldType> types, TypesOf(columns, primary, context));
  std::vector<ColumnSource> sources;
  for (const tipb::ColumnInfo& column : columns) {
    ColumnSource source{.id = column.column_id(), .default_datum = column.default_val()};
    if (std::string_view rest = source.default_datum; !rest.empty() && !ConsumeDatum(&rest)) {
      return Status(Code::kInvalidArgument,
                    fmt::format("the default value of column {} is not a valid datum", source.id));
    }
    if (source.default_datum.empty() && !types[sources.size()].is_not_null) {
      source.default_datum.push_back(static_cast<char>(DatumFlag::kNull));
    }
    if (const auto index = std::ranges::find(primary, source.id); index != primary.end()) {
      source.key_index = index - primary.begin();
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
