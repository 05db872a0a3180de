#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/mutex.h"
#include "engine/kv_engine.h"

namespace rutile::store {

// Tells the engine where the regions of a store begin and end, so that it can end SSTs at region
// boundaries. RegionMap keeps it up to date.
//
// Thread-safe.
class RegionBoundaries final : public engine::KeyBoundaries {
 public:
  // These take a region's start and end keys. An empty `end` means no upper bound.
  void Add(std::string_view start, std::string_view end);
  void Remove(std::string_view start);

  std::vector<std::string> Between(std::string_view first, std::string_view last) const override;

 private:
  mutable Mutex mutex_;
  // Maps each region's start to its end. Both are engine keys.
  std::map<std::string, std::string, std::less<>> spans_ GUARDED_BY(mutex_);
};

}  // namespace rutile::store
