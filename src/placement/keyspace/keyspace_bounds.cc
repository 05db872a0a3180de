#include "placement/keyspace/keyspace_bounds.h"

#include <utility>

#include "codec/api_version.h"
#include "codec/memcomparable.h"

namespace rutile::placement {

KeyspaceBounds::KeyspaceBounds(const Keyspaces& keyspaces)
    : per_mode_(keyspaces.rbegin()->first + 2) {}

std::string KeyspaceBounds::At(std::uint32_t index) const {
  const auto mode = index < per_mode_ ? codec::KeyMode::kRaw : codec::KeyMode::kTransactional;
  const std::uint32_t id = index % per_mode_;
  return codec::EncodeMemcomparable(id == 0 ? codec::KeyspacePrefix(mode, 0)
                                            : codec::KeyspaceEnd(mode, id - 1));
}

std::uint32_t KeyspaceBounds::CountUpTo(std::string_view key) const {
  std::uint32_t low = 0, high = 2 * per_mode_;
  while (low < high) {
    const std::uint32_t middle = low + (high - low) / 2;
    if (At(middle) <= key) {
      low = middle + 1;
    } else {
      high = middle;
    }
  }
  return low;
}

bool KeyspaceBounds::Contains(std::string_view boundary) const {
  const std::uint32_t count = CountUpTo(boundary);
  return count > 0 && At(count - 1) == boundary;
}

std::vector<std::string> KeyspaceBounds::Between(std::string_view start, std::string_view end,
                                                 std::size_t limit) const {
  std::vector<std::string> bounds;
  for (std::uint32_t i = CountUpTo(start); i < 2 * per_mode_ && bounds.size() < limit; ++i) {
    std::string bound = At(i);
    if (!end.empty() && bound >= end) break;
    bounds.push_back(std::move(bound));
  }
  return bounds;
}

}  // namespace rutile::placement
