#pragma once

#include <algorithm>
#include <cstddef>
#include <string_view>
#include <utility>
#include <vector>

#include "engine/cache/cache_budget.h"
#include "engine/cache/record_list.h"

namespace rutile::engine {

// Lists the key ranges that the latest writes have changed, so that a reader can tell what has
// happened since its snapshot. It has two generations, and forgets the older one when the newer one
// is full. Not thread-safe.
class RecentWrites {
 public:
  // Versions must not decrease.
  void Add(std::string_view begin, std::string_view end, CacheVersion version) {
    if (newer_.ranges.memory() >= kGenerationBytes) {
      if (!older_.versions.empty()) last_forgotten_ = older_.versions.back();
      std::swap(older_, newer_);
      newer_.ranges.Clear();
      newer_.versions.clear();
    }
    newer_.ranges.Add(begin, end);
    newer_.versions.push_back(version);
  }

  bool HasAllAfter(CacheVersion version) const { return version >= last_forgotten_; }

  // Calls `visit(begin, end)` for the writes after `version`, in their order.
  template <class Visit>
  void ForEachAfter(CacheVersion version, const Visit& visit) const {
    for (const Generation* generation : {&older_, &newer_}) {
      const std::vector<CacheVersion>& versions = generation->versions;
      auto i =
          static_cast<std::size_t>(std::ranges::upper_bound(versions, version) - versions.begin());
      for (; i < versions.size(); ++i)
        visit(generation->ranges.key(i), generation->ranges.value(i));
    }
  }

 private:
  // This holds a few thousand writes.
  static constexpr std::size_t kGenerationBytes = std::size_t{200} << 10;

  struct Generation {
    RecordList ranges;
    std::vector<CacheVersion> versions;
  };

  Generation older_;
  Generation newer_;
  CacheVersion last_forgotten_ = 0;
};

}  // namespace rutile::engine
