#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "cop/codec/datum.h"
#include "cop/context.h"
#include "cop/types/column.h"
#include "mvcc/types.h"
#include "proto/tipb.pb.h"

namespace rutile::cop {

// A row's key is 't', its table's id, "_r" and its handle; an index's has "_i", the index's id and
// datums instead. Ids and integer handles have eight bytes. A clustered primary key is datums.
inline constexpr std::size_t kTableKeyBytes = 11;
inline constexpr std::size_t kIndexKeyBytes = kTableKeyBytes + 8;
inline constexpr std::size_t kIntRowKeyBytes = kTableKeyBytes + 8;

inline bool IsTableKey(std::string_view key, std::string_view mark) {
  return key.size() >= kTableKeyBytes && key.front() == 't' && key.substr(9, 2) == mark;
}

// TiDB asks for values that a row does not store by negative column ids. It computes the row
// checksum (-4) itself.
inline constexpr std::int64_t kHandleColumn = -1;
inline constexpr std::int64_t kCommitTsColumn = -5;
// The id of the row's table or partition is column -3. Older versions of TiDB also use -2.
inline bool IsTableIdColumn(std::int64_t id) { return id == -2 || id == -3; }

using ColumnInfos = google::protobuf::RepeatedPtrField<tipb::ColumnInfo>;
using ColumnIds = google::protobuf::RepeatedField<std::int64_t>;

// Turns the pairs of a table or an index into batches of rows.
class Scan {
 public:
  virtual ~Scan() = default;

  // `primary` are the columns of a clustered primary key. `context` outlives the scan.
  static Result<std::unique_ptr<Scan>> OfTable(const ColumnInfos& columns, const ColumnIds& primary,
                                               Context& context);
  static Result<std::unique_ptr<Scan>> OfIndex(const ColumnInfos& columns, const ColumnIds& primary,
                                               Context& context);

  const std::vector<FieldType>& types() const { return types_; }
  virtual bool needs_values() const { return true; }
  virtual bool needs_commit_ts() const = 0;
  // Returns the bytes of the default values that each row may get.
  virtual std::size_t default_bytes() const { return 0; }

  // Adds a row. What cannot be read aborts the request.
  void Add(std::string_view key, std::string_view value, mvcc::Timestamp commit);
  // Those added since the last call. Valid until the next is added.
  const Batch& TakeBatch();

 protected:
  Scan(std::vector<FieldType> types, Context& context);
  // Also reserves the memory that a scan needs for these columns before it has rows.
  static Result<std::vector<FieldType>> TypesOf(const ColumnInfos& columns,
                                                const ColumnIds& primary, Context& context);

  // Of the row that is being added.
  Cell cell(std::size_t column) {
    return {.column = columns_[column], .row = rows_, .type = types_[column], .context = context_};
  }
  Context& context() { return context_; }

 private:
  // Sets all cells. False: the pair is not what the plan takes it for.
  virtual bool Decode(std::string_view key, std::string_view value, mvcc::Timestamp commit) = 0;

  const std::vector<FieldType> types_;
  Context& context_;
  Reservation cells_;
  std::vector<Column> columns_;
  std::size_t rows_ = 0;
  std::size_t room_ = 0;  // Rows of each column.
  std::vector<std::uint32_t> numbers_;
  Batch batch_;
};

}  // namespace rutile::cop
