#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "cop/codec/datum.h"

namespace rutile::cop {

// The columns of a stored row, by their ids. It views the bytes that it was opened on.
//
// The first format is pairs of datums: id, value. The second begins with byte 128, flags, and the
// numbers of columns that have a value and that are NULL; then come the sorted ids of both, where
// each value ends, and the values, which do not say their types.
class Row {
 public:
  enum class Found : std::uint8_t { kValue, kAbsent, kDamaged };

  // False: these bytes are no row.
  bool Open(std::string_view bytes);
  // Sets the cell if the row has the column.
  Found Read(std::int64_t id, const Cell& cell) const;

 private:
  bool OpenDatums(std::string_view bytes);
  // Its place among the ids [begin, end).
  std::optional<std::size_t> FindId(std::int64_t id, std::size_t begin, std::size_t end) const;
  std::size_t EndOfValue(std::size_t place) const;

  bool has_datums_ = false;
  std::vector<std::pair<std::int64_t, std::string_view>> datums_;

  bool is_large_ = false;  // Ids and ends have four bytes, not one and two.
  std::size_t values_ = 0;
  std::size_t nulls_ = 0;
  const char* ids_ = nullptr;
  const char* ends_ = nullptr;
  std::string_view data_;
};

}  // namespace rutile::cop
