#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "cop/codec/datum.h"

namespace rutile::cop {

// Decodes the columns of a stored row by column id. It does not copy the bytes passed to Open().
//
// Row format v1 is a sequence of datum pairs: column id and value. Format v2 starts with the byte
// 128, flags, and the numbers of non-NULL and of NULL columns. Then come the sorted ids of both
// groups, the end offset of each value, and the values, which carry no type information.
class Row {
 public:
  enum class ReadResult : std::uint8_t { kValue, kAbsent, kCorrupt };

  // Returns false if `bytes` is not a valid row.
  bool Open(std::string_view bytes);
  // Decodes column `id` into `cell`. Returns kAbsent, and leaves `cell` unchanged, if the row does
  // not store that column. `*hint` may have any value, and receives the column's position. A scan
  // keeps it for the next row, which usually has the same columns, and so avoids the search.
  ReadResult Read(std::int64_t id, const Cell& cell, std::size_t* hint) const;
  // Returns the size of column `id` as a datum without its flag, or nothing if the row does not
  // store that column. Format v1 stores datums. As in TiKV, an integer or a time of format v2
  // counts as eight bytes. REQUIRES: Read() has accepted the column.
  std::optional<std::size_t> DatumSize(std::int64_t id, const FieldType& type) const;

 private:
  bool OpenDatums(std::string_view bytes);
  // Returns the position of `id` among the ids at positions [begin, end), or else `end`.
  std::size_t FindId(std::int64_t id, std::size_t begin, std::size_t end) const;
  std::int64_t IdAt(std::size_t index) const;
  std::size_t EndOfValue(std::size_t index) const;

  bool is_v1_ = false;
  std::vector<std::pair<std::int64_t, std::string_view>> datums_;  // Used for format v1 only.

  // The remaining fields are for format v2. In a large row, ids and offsets have four bytes each,
  // instead of one and two.
  bool is_large_ = false;
  std::size_t value_count_ = 0;
  std::size_t null_count_ = 0;
  const char* ids_ = nullptr;
  const char* ends_ = nullptr;
  std::string_view data_;
};

}  // namespace rutile::cop
