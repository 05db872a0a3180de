#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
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

// A row key is 't', the table id, "_r" and the handle. An index key is 't', the table id, "_i", the
// index id and datums. Ids and integer handles have eight bytes. The handle of a table with a
// clustered primary key (a common handle) consists of datums.
inline constexpr std::size_t kTableKeyBytes = 11;
inline constexpr std::size_t kIndexKeyBytes = kTableKeyBytes + 8;
inline constexpr std::size_t kIntRowKeyBytes = kTableKeyBytes + 8;

inline bool IsTableKey(std::string_view key, std::string_view separator) {
  return key.size() >= kTableKeyBytes && key.front() == 't' && key.substr(9, 2) == separator;
}

// Negative column ids stand for values that the row does not store. TiDB computes the row checksum
// (-4) itself.
inline constexpr std::int64_t kHandleColumn = -1;
inline constexpr std::int64_t kCommitTsColumn = -5;
// The id of the row's table or partition is column -3. Older versions of TiDB also use -2.
inline bool IsTableIdColumn(std::int64_t id) { return id == -2 || id == -3; }

using ColumnInfos = google::protobuf::RepeatedPtrField<tipb::ColumnInfo>;
using ColumnIds = google::protobuf::RepeatedField<std::int64_t>;

// The scan executor, which decodes the key-value pairs of a table or an index into batches of rows.
// It does not read storage; the pairs are passed to Add(). Not thread-safe.
class Scan {
 public:
  virtual ~Scan() = default;

  // These two functions create a table scan and an index scan. `primary` lists the columns of a
  // clustered primary key. `with_row_keys` adds a last column, which holds the key of each index
  // entry's table row. `context` must outlive the scan.
  static Result<std::unique_ptr<Scan>> OfTable(const ColumnInfos& columns, const ColumnIds& primary,
                                               Context& context);
  static Result<std::unique_ptr<Scan>> OfIndex(const ColumnInfos& columns, const ColumnIds& primary,
                                               bool with_row_keys, Context& context);

  const std::vector<FieldType>& types() const { return types_; }
  virtual bool needs_values() const { return true; }
  virtual bool needs_commit_ts() const = 0;
  // Returns the bytes of the default values that each row may get.
  virtual std::size_t default_bytes() const { return 0; }

  // Decodes a pair and appends it as a row. A pair that cannot be decoded aborts the request.
  void Add(std::string_view key, std::string_view value, mvcc::Timestamp commit_ts);
  // Adds to `totals` the size that each column has in the last added pair, whose key is `key`; see
  // Row::DatumSize(). Only a table scan measures them. REQUIRES: that pair was accepted, and its
  // value is still valid.
  virtual void AddDatumSizes(std::string_view /*key*/, std::span<std::int64_t> /*totals*/) const {}
  // Returns the rows added since the last call. The batch is valid until the next Add().
  const Batch& TakeBatch();

 protected:
  Scan(std::vector<FieldType> types, Context& context);
  // Returns the types of `columns`, and reserves the scan's fixed memory for each column.
  static Result<std::vector<FieldType>> TypesOf(const ColumnInfos& columns,
                                                const ColumnIds& primary, Context& context);

  // Returns a cell of the row that is being added.
  Cell cell(std::size_t column) {
    return {.column = columns_[column], .row = rows_, .type = types_[column], .context = context_};
  }
  Context& context() { return context_; }

 private:
  // Sets all cells of the row. Returns false if the pair does not match the scan's columns.
  virtual bool Decode(std::string_view key, std::string_view value, mvcc::Timestamp commit_ts) = 0;

  const std::vector<FieldType> types_;
  Context& context_;
  Reservation cells_;
  std::vector<Column> columns_;
  std::size_t rows_ = 0;
  std::size_t row_capacity_ = 0;  // The number of rows allocated in each column.
  std::vector<std::uint32_t> row_indexes_;
  Batch batch_;
};

}  // namespace rutile::cop
