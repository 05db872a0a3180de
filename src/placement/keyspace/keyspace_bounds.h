#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "placement/keyspace/keyspace.h"

namespace rutile::placement {

// The region boundaries that separate keyspaces: the first and the end key of each keyspace's raw
// keys, and of its transactional keys. As in PD, regions are split there and never merged across
// them. Some clients rely on that, because they cannot end a scan in the last region.
//
// Keyspace ids are consecutive, so the bounds are computed and not stored. It is a value type.
class KeyspaceBounds {
 public:
  KeyspaceBounds() = default;  // It has no bounds, like a cluster with API V1.
  explicit KeyspaceBounds(const Keyspaces& keyspaces);

  bool empty() const { return per_mode_ == 0; }
  bool Contains(std::string_view boundary) const;
  // Returns the first `limit` bounds that lie strictly between two region boundaries.
  std::vector<std::string> Between(std::string_view start, std::string_view end,
                                   std::size_t limit) const;

  friend bool operator==(const KeyspaceBounds&, const KeyspaceBounds&) = default;

 private:
  // Returns the bound at this position in key order. REQUIRES: index < 2 * per_mode_.
  std::string At(std::uint32_t index) const;
  // Returns the number of bounds that are at most `key`.
  std::uint32_t CountUpTo(std::string_view key) const;

  std::uint32_t per_mode_ = 0;
};

}  // namespace rutile::placement
