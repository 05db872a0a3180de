#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace rutile::engine {

// A list of pairs of strings in contiguous memory. Thread-safe like a std::vector.
class RecordList {
 public:
  void Add(std::string_view key, std::string_view value) {
    extents_.push_back({.offset = static_cast<std::uint32_t>(bytes_.size()),
                        .key_size = static_cast<std::uint32_t>(key.size()),
                        .value_size = static_cast<std::uint32_t>(value.size())});
    bytes_.append(key).append(value);
  }
  // Keeps the memory for reuse.
  void Clear() {
    bytes_.clear();
    extents_.clear();
  }

  std::size_t size() const { return extents_.size(); }
  std::size_t memory() const { return bytes_.size() + extents_.size() * sizeof(Extent); }
  std::string_view key(std::size_t index) const { return KeyOf(extents_[index]); }
  std::string_view value(std::size_t index) const {
    const Extent& extent = extents_[index];
    return {bytes_.data() + extent.offset + extent.key_size, extent.value_size};
  }
  // Returns the index of the first key >= `target`. The keys must be sorted.
  std::size_t LowerBound(std::string_view target) const {
    const auto found = std::ranges::partition_point(
        extents_, [&](const Extent& extent) { return KeyOf(extent) < target; });
    return static_cast<std::size_t>(found - extents_.begin());
  }

 private:
  struct Extent {
    std::uint32_t offset = 0;
    std::uint32_t key_size = 0;
    std::uint32_t value_size = 0;
  };

  std::string_view KeyOf(const Extent& extent) const {
    return {bytes_.data() + extent.offset, extent.key_size};
  }

  std::string bytes_;
  std::vector<Extent> extents_;
};

}  // namespace rutile::engine
