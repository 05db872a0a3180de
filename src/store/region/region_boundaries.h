#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/mutex.h"
#include "engine/kv_engine.h"

namespace rutile::store {

// Where the regions of a store begin and end, for the engine's threads. Any thread.
class RegionBorders final : public engine::Borders {
 public:
  // As regions have them: an empty `end` is none.
  void Add(std::string_view start, std::string_view end);
  void Remove(std::string_view start);

  std::vector<std::string> Between(std::string_view first, std::string_view last) const override;

 private:
  mutable Mutex mutex_;
  // Ends by beginnings, as they stand in the engine.
  std::map<std::string, std::string, std::less<>> spans_ GUARDED_BY(mutex_);
};

}  // namespace rutile::store
