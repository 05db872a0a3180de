#include "store/region/region_boundaries.h"

#include "codec/keys.h"

namespace rutile::store {

void RegionBorders::Add(std::string_view start, std::string_view end) {
  MutexLock lock(mutex_);
  spans_[codec::DataKey(start)] = codec::DataEndKey(end);
}

void RegionBorders::Remove(std::string_view start) {
  MutexLock lock(mutex_);
  spans_.erase(codec::DataKey(start));
}

std::vector<std::string> RegionBorders::Between(std::string_view first,
                                                std::string_view last) const {
  MutexLock lock(mutex_);
  std::vector<std::string> borders;
  auto span = spans_.upper_bound(first);
  // The one that `first` lies in may end before `last`.
  if (span != spans_.begin()) --span;
  for (; span != spans_.end() && span->first <= last; ++span) {
    for (const std::string& border : {span->first, span->second}) {
      const bool is_new = borders.empty() || borders.back() < border;
      if (first < border && border <= last && is_new) borders.push_back(border);
    }
  }
  return borders;
}

}  // namespace rutile::store
