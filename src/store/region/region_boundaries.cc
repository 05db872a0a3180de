#include "store/region/region_boundaries.h"

#include "codec/keys.h"

namespace rutile::store {

void RegionBoundaries::Add(std::string_view start, std::string_view end) {
  MutexLock lock(mutex_);
  spans_[codec::DataKey(start)] = codec::DataEndKey(end);
}

void RegionBoundaries::Remove(std::string_view start) {
  MutexLock lock(mutex_);
  spans_.erase(codec::DataKey(start));
}

std::vector<std::string> RegionBoundaries::Between(std::string_view first,
                                                   std::string_view last) const {
  MutexLock lock(mutex_);
  std::vector<std::string> boundaries;
  auto span = spans_.upper_bound(first);
  // The region that contains `first` may end before `last`, so start with that region.
  if (span != spans_.begin()) --span;
  for (; span != spans_.end() && span->first <= last; ++span) {
    for (const std::string& boundary : {span->first, span->second}) {
      const bool is_new = boundaries.empty() || boundaries.back() < boundary;
      if (first < boundary && boundary <= last && is_new) boundaries.push_back(boundary);
    }
  }
  return boundaries;
}

}  // namespace rutile::store
