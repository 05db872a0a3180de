#include <algorithm>
#include <optional>
#include <utility>

#include "codec/integers.h"
#include "cop/codec/row.h"
#include "cop/exec/scan.h"

namespace rutile::cop {
namespace {

constexpr char kIndexVersionFlag = 125;
constexpr char kPartitionIdFlag = 126;
constexpr char kCommonHandleFlag = 127;

// The decoded value of an index entry. There are three layouts:
//
//   up to 9 bytes   an integer handle, if the index is unique
//   longer          the tail's size, options, and the tail, which may start with such a handle
//   clustered       like "longer", but with kIndexVersionFlag and 1 before the options
//
// The options are a common handle (a clustered primary key), a partition id, and restore data: a
// row with the original strings, which the collation's sort keys have lost.
struct IndexValue {
  std::string_view int_handle = {};
  std::string_view common_handle = {};
  std::optional<std::int64_t> partition = {};
  std::string_view restored = {};
  // In this layout, if a sort key lacks only trailing spaces, the restore data has just their
  // count.
  bool is_clustered = false;
};

// Removes a partition id from the front of `input` and returns it, if there is one.
std::optional<std::int64_t> ConsumePartitionId(std::string_view* input) {
  constexpr std::size_t kBytes = 9;
  if (input->size() < kBytes || input->front() != kPartitionIdFlag) return std::nullopt;
  const std::int64_t id = DecodeComparableInt(&(*input)[1]);
  input->remove_prefix(kBytes);
  return id;
}

std::optional<IndexValue> ParseIndexValue(std::string_view bytes) {
  constexpr std::size_t kMaxOldEncodingBytes = 9;
  if (bytes.size() <= kMaxOldEncodingBytes) return IndexValue{.int_handle = bytes};
  const std::size_t tail = static_cast<unsigned char>(bytes.front());
  if (tail >= bytes.size()) return std::nullopt;
  IndexValue value{.int_handle = bytes.substr(bytes.size() - tail),
                   .is_clustered = tail <= 1 && bytes[1] == kIndexVersionFlag && bytes[2] == 1};
  bytes.remove_suffix(tail);
  codec::Reader options(bytes.substr(value.is_clustered ? 3 : 1));
  if (options.rest().starts_with(kCommonHandleFlag)) {
    options.Fixed8();
    const std::size_t high = options.Fixed8();
    value.common_handle = options.Raw(high << 8 | options.Fixed8());
    if (!options.ok()) return std::nullopt;
  }
  std::string_view rest = options.rest();
  value.partition = ConsumePartitionId(&rest);
  if (rest.starts_with('\x80')) value.restored = rest;
  return value;
}

// The output columns of an index scan. They come in this order: the indexed columns, the handle's
// columns, then the table id and the commit timestamp in any order, and finally the row key.
struct IndexLayout {
  std::vector<std::int64_t> ids = {};
  std::size_t index_columns = 0;
  std::size_t common_handle_columns = 0;
  bool has_int_handle = false;
  bool has_row_key = false;  // Its column is not in `ids`.
};

// Decodes index entries into rows.
class IndexScan final : public Scan {
 public:
  IndexScan(std::vector<FieldType> types, IndexLayout layout, Context& context)
      : Scan(std::move(types), context),
        layout_(std::move(layout)),
        position_hints_(layout_.ids.size()) {
    number_.Resize(1);
  }

  bool needs_commit_ts() const override {
    return std::ranges::count(layout_.ids, kCommitTsColumn) > 0;
  }

 private:
  bool Decode(std::string_view key, std::string_view bytes, mvcc::Timestamp commit_ts) override {
    const std::optional<IndexValue> value = ParseIndexValue(bytes);
    if (!value || key.size() < kIndexKeyBytes || !IsTableKey(key, "_i")) return false;
    if (!value->restored.empty() && !restored_.Open(value->restored)) return false;
    std::string_view rest = key.substr(kIndexKeyBytes);
    std::size_t next = 0;
    for (; next < layout_.index_columns; ++next) {
      if (!DecodeColumn(&rest, *value, next)) return false;
    }
    // The key ends with the handle, unless the indexed columns alone make it unique.
    const std::optional<std::int64_t> partition = ConsumePartitionId(&rest);
    if (!value->common_handle.empty()) rest = value->common_handle;
    const std::int64_t table =
        value->partition.value_or(partition.value_or(DecodeComparableInt(&key[1])));
    if (layout_.has_row_key && !SetRowKey(table, rest, *value)) return false;
    for (; next < layout_.index_columns + layout_.common_handle_columns; ++next) {
      if (!DecodeColumn(&rest, *value, next)) return false;
    }
    if (layout_.has_int_handle && !DecodeIntHandle(rest, *value, cell(next++))) return false;
    for (; next < layout_.ids.size(); ++next) {
      const std::int64_t number = layout_.ids[next] == kCommitTsColumn
                                      ? static_cast<std::int64_t>(commit_ts.value())
                                      : table;
      if (!cell(next).SetNumber(number)) return false;
    }
    return true;
  }

  // `handle` holds the handle's datums, unless the value has an integer handle.
  bool SetRowKey(std::int64_t table, std::string_view handle, const IndexValue& value) {
    row_key_ = "t";
    PutComparableInt(table, &row_key_);
    row_key_ += "_r";
    if (layout_.common_handle_columns > 0) {
      row_key_ += handle;
    } else {
      const Cell number{.column = number_, .type = number_type_, .context = context()};
      if (!DecodeIntHandle(handle, value, number) || number_.is_null(0)) return false;
      PutComparableInt(number_.values<std::int64_t>()[0], &row_key_);
    }
    return cell(layout_.ids.size()).SetBytes(row_key_);
  }

  static bool DecodeIntHandle(std::string_view rest, const IndexValue& value, const Cell& to) {
    if (const std::optional<std::string_view> datum = ConsumeDatum(&rest))
      return to.SetDatum(*datum);
    return rest.empty() && value.int_handle.size() >= sizeof(std::int64_t) &&
           to.SetNumber(
               static_cast<std::int64_t>(codec::DecodeBigEndian64(value.int_handle.data())));
  }

  bool DecodeColumn(std::string_view* datums, const IndexValue& value, std::size_t index) {
    const Cell to = cell(index);
    const std::optional<std::string_view> datum = ConsumeDatum(datums);
    if (!datum || !to.SetDatum(*datum)) return false;
    if (value.restored.empty() || to.type.eval_type != EvalType::kString ||
        to.column.is_null(to.row)) {
      return true;
    }
    if (!value.is_clustered || !to.type.collation.sort_key_is_value()) {
      return restored_.Read(layout_.ids[index], to, &position_hints_[index]) !=
             Row::ReadResult::kCorrupt;
    }
    number_.SetNull(0);
    const Cell count{.column = number_, .type = number_type_, .context = context()};
    if (restored_.Read(layout_.ids[index], count, &position_hints_[index]) ==
        Row::ReadResult::kCorrupt)
      return false;
    const std::int64_t spaces = number_.is_null(0) ? 0 : number_.values<std::int64_t>()[0];
    if (spaces == 0) return true;
    return spaces > 0 && spaces <= UINT16_MAX &&
           to.SetBytes(std::string(to.column.values<StringRef>()[to.row])
                           .append(static_cast<std::size_t>(spaces), ' '));
  }

  const IndexLayout layout_;
  std::vector<std::size_t> position_hints_;  // There is one for each column; see Row::Read().
  const FieldType number_type_ = {.is_unsigned = true};
  Column number_{EvalType::kInt};  // A scratch cell for a handle or a count of trailing spaces.
  Row restored_;
  std::string row_key_;
};

}  // namespace

Result<std::unique_ptr<Scan>> Scan::OfIndex(const ColumnInfos& columns, const ColumnIds& primary,
                                            bool with_row_keys, Context& context) {
  RUTILE_ASSIGN_OR_RETURN(std::vector<FieldType> types, TypesOf(columns, primary, context));
  if (with_row_keys) types.push_back(FieldType::Of(EvalType::kString));
  IndexLayout layout{.has_row_key = with_row_keys};
  for (const tipb::ColumnInfo& column : columns) layout.ids.push_back(column.column_id());
  int remaining = columns.size();
  const auto is_special = [](std::int64_t id) { return id < kHandleColumn; };
  while (remaining > 0 && is_special(columns[remaining - 1].column_id())) --remaining;
  if (std::any_of(layout.ids.begin(), layout.ids.begin() + remaining, is_special)) {
    return Status(
        Code::kInvalidArgument,
        "the table id and the commit timestamp must be the last columns of an index scan");
  }
  layout.has_int_handle = primary.empty() && remaining > 0 && columns[remaining - 1].pk_handle();
  remaining -= layout.has_int_handle ? 1 : primary.size();
  if (remaining < 0)
    return Status(Code::kInvalidArgument, "an index scan lacks columns of the handle");
  layout.index_columns = static_cast<std::size_t>(remaining);
  layout.common_handle_columns = static_cast<std::size_t>(primary.size());
  return std::unique_ptr<Scan>(
      std::make_unique<IndexScan>(std::move(types), std::move(layout), context));
}

}  // namespace rutile::cop
