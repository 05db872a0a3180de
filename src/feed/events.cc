#include "feed/events.h"

namespace rutile::feed {

std::size_t MemoryOf(const Row& row) {
  return sizeof(Row) + row.key.size() + (row.value ? row.value->size() : 0) +
         (row.old_value ? row.old_value->size() : 0);
}

std::size_t MemoryOf(const Event& event) {
  std::size_t bytes = sizeof(Event);
  if (const auto* rows = std::get_if<Rows>(&event)) {
    for (const Row& row : rows->rows) bytes += MemoryOf(row);
  } else if (const auto* bulk = std::get_if<Bulk>(&event)) {
    bytes += bulk->range.lower.size() + bulk->range.upper.size();
  } else if (const auto* resolved = std::get_if<Resolved>(&event)) {
    bytes += resolved->regions.size() * sizeof(RegionId);
  }
  return bytes;
}

}  // namespace rutile::feed
