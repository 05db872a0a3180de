#pragma once

#include <algorithm>
#include <cstddef>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "env/disk_wait.h"
#include "store/read/time_slice.h"

namespace rutile::store {

// The position of a reader that looks up a list of keys over several time slices.
//
// In any slice, a lookup first uses only the caches. When one misses, the reader yields, and the
// next keys are loaded in parallel. So a batch waits for the disk about as long as one key does.
//
// Not thread-safe.
class KeyWalk {
 public:
  std::size_t position() const { return position_; }
  void Advance() { ++position_; }

  // Runs the lookup of the current key. If its result is engine::IsInterrupted(), the reader must
  // call Preload() and yield.
  template <class Lookup>
  auto Read(const Lookup& lookup) const {
    std::optional<CachedReadsOnly> cached;
    if (position_ >= loaded_ && !DiskPolicy::RefusesWaits()) cached.emplace();
    return lookup();
  }

  void Preload(const std::vector<std::string>& keys, TimeSlice::Preload::Loader load,
               TimeSlice& time_slice) {
    loaded_ = std::min(keys.size(), position_ + kWindowKeys);
    if (loaded_ - position_ == 1) return;
    time_slice.SetPreload({.keys = {keys.begin() + static_cast<std::ptrdiff_t>(position_),
                                    keys.begin() + static_cast<std::ptrdiff_t>(loaded_)},
                           .load = std::move(load)});
  }

 private:
  static constexpr std::size_t kWindowKeys = 256;

  std::size_t position_ = 0;
  std::size_t loaded_ = 0;  // The keys before this one may wait for the disk.
};

}  // namespace rutile::store
