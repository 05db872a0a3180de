#include <algorithm>
#include <optional>
#include <utility>

#include "codec/integers.h"
#include "cop/codec/row.h"
#include "cop/exec/scan.h"

namespace rutile::cop {
namespace {

constexpr char kVersionMark = 125;
constexpr char kPartitionMark = 126;
constexpr char kClusteredKeyMark = 127;

// What the value of an index's pair has. There are three layouts:
//
//   up to 9 bytes   an integer handle, if the index is unique
//   longer          the size of a tail, options, and the tail, which may begin with such a handle
//   clustered       likewise, with kVersionMark and 1 before the options
//
// The options are a clustered key, a partition, and a row that restores what the key has lost.
struct IndexValue {
  std::string_view int_handle = {};
  std::string_view clustered_key = {};
  std::optional<std::int64_t> partition = {};
  std::string_view restored = {};
  // Then a text whose sort key lacks only spaces is restored by their number.
  bool is_clustered = false;
};

// Takes it from the front of `input` if it is there.
std::optional<std::int64_t> TakePartition(std::string_view* input) {
  constexpr std::size_t kBytes = 9;
  if (input->size() < kBytes || input->front() != kPartitionMark) return std::nullopt;
  const std::int64_t id = DecodeSortedInt(&(*input)[1]);
  input->remove_prefix(kBytes);
  return id;
}

std::optional<IndexValue> ParseIndexValue(std::string_view bytes) {
  constexpr std::size_t kLongestPlain = 9;
  if (bytes.size() <= kLongestPlain) return IndexValue{.int_handle = bytes};
  const std::size_t tail = static_cast<unsigned char>(bytes.front());
  if (tail >= bytes.size()) return std::nullopt;
  IndexValue value{.int_handle = bytes.substr(bytes.size() - tail),
                   .is_clustered = tail <= 1 && bytes[1] == kVersionMark && bytes[2] == 1};
  bytes.remove_suffix(tail);
  codec::Reader options(bytes.substr(value.is_clustered ? 3 : 1));
  if (options.rest().starts_with(kClusteredKeyMark)) {
    options.Fixed8();
    const std::size_t high = options.Fixed8();
    value.clustered_key = options.Raw(high << 8 | options.Fixed8());
    if (!options.ok()) return std::nullopt;
  }
  std::string_view rest = options.rest();
  value.partition = TakePartition(&rest);
  if (rest.starts_with('\x80')) value.restored = rest;
  return value;
}

// The columns come in this order: the index's own, the handle's, and then the table id and the
// commit timestamp in any order.
struct IndexShape {
  std::vector<std::int64_t> ids = {};
  std::size_t own = 0;
  std::size_t of_clustered_key = 0;
  bool has_int_handle = false;
};

class IndexScan final : public Scan {
 public:
  IndexScan(std::vector<FieldType> types, IndexShape shape, Context& context)
      : Scan(std::move(types), context), shape_(std::move(shape)) {
    spaces_.Resize(1);
  }

  bool needs_commit_ts() const override {
    return std::ranges::count(shape_.ids, kCommitTsColumn) > 0;
  }

 private:
  bool Decode(std::string_view key, std::string_view bytes, mvcc::Timestamp commit) override {
    const std::optional<IndexValue> value = ParseIndexValue(bytes);
    if (!value || key.size() < kIndexKeyBytes || !IsTableKey(key, "_i")) return false;
    if (!value->restored.empty() && !restored_.Open(value->restored)) return false;
    std::string_view rest = key.substr(kIndexKeyBytes);
    std::size_t next = 0;
    for (; next < shape_.own; ++next) {
      if (!DecodeColumn(&rest, *value, next)) return false;
    }
    // The key ends with the handle, unless it is unique without.
    const std::optional<std::int64_t> partition = TakePartition(&rest);
    if (!value->clustered_key.empty()) rest = value->clustered_key;
    for (; next < shape_.own + shape_.of_clustered_key; ++next) {
      if (!DecodeColumn(&rest, *value, next)) return false;
    }
    if (shape_.has_int_handle && !DecodeIntHandle(rest, *value, cell(next++))) return false;
    for (; next < shape_.ids.size(); ++next) {
      const std::int64_t number =
          shape_.ids[next] == kCommitTsColumn
              ? static_cast<std::int64_t>(commit.value())
              : value->partition.value_or(partition.value_or(DecodeSortedInt(&key[1])));
      if (!cell(next).SetNumber(number)) return false;
    }
    return true;
  }

  static bool DecodeIntHandle(std::string_view rest, const IndexValue& value, const Cell& to) {
    if (const std::optional<std::string_view> datum = TakeDatum(&rest)) return to.SetDatum(*datum);
    return rest.empty() && value.int_handle.size() >= sizeof(std::int64_t) &&
           to.SetNumber(
               static_cast<std::int64_t>(codec::DecodeBigEndian64(value.int_handle.data())));
  }

  bool DecodeColumn(std::string_view* datums, const IndexValue& value, std::size_t place) {
    const Cell to = cell(place);
    const std::optional<std::string_view> datum = TakeDatum(datums);
    if (!datum || !to.SetDatum(*datum)) return false;
    if (value.restored.empty() || to.type.kind != Kind::kString || to.column.is_null(to.row)) {
      return true;
    }
    if (!value.is_clustered || !to.type.collation.keeps_text()) {
      return restored_.Read(shape_.ids[place], to) != Row::Found::kDamaged;
    }
    spaces_.SetNull(0);
    const Cell count{.column = spaces_, .type = count_type_, .context = context()};
    if (restored_.Read(shape_.ids[place], count) == Row::Found::kDamaged) return false;
    const std::int64_t spaces = spaces_.is_null(0) ? 0 : spaces_.values<std::int64_t>()[0];
    if (spaces == 0) return true;
    return spaces > 0 && spaces <= UINT16_MAX &&
           to.SetBytes(std::string(to.column.values<Text>()[to.row])
                           .append(static_cast<std::size_t>(spaces), ' '));
  }

  const IndexShape shape_;
  const FieldType count_type_ = {.is_unsigned = true};
  Column spaces_{Kind::kInt};
  Row restored_;
};

}  // namespace

Result<std::unique_ptr<Scan>> Scan::OfIndex(const ColumnInfos& columns, const ColumnIds& primary,
                                            Context& context) {
  RUTILE_ASSIGN_OR_RETURN(std::vector<FieldType> types, TypesOf(columns, primary, context));
  IndexShape shape;
  for (const tipb::ColumnInfo& column : columns) shape.ids.push_back(column.column_id());
  int left = columns.size();
  const auto is_special = [](std::int64_t id) { return id < kHandleColumn; };
  while (left > 0 && is_special(columns[left - 1].column_id())) --left;
  if (std::any_of(shape.ids.begin(), shape.ids.begin() + left, is_special)) {
    return Status(
        Code::kInvalidArgument,
        "the table id and the commit timestamp must be the last columns of an index scan");
  }
  shape.has_int_handle = primary.empty() && left > 0 && columns[left - 1].pk_handle();
  left -= shape.has_int_handle ? 1 : primary.size();
  if (left < 0) return Status(Code::kInvalidArgument, "an index scan lacks columns of the handle");
  shape.own = static_cast<std::size_t>(left);
  shape.of_clustered_key = static_cast<std::size_t>(primary.size());
  return std::unique_ptr<Scan>(
      std::make_unique<IndexScan>(std::move(types), std::move(shape), context));
}

}  // namespace rutile::cop
