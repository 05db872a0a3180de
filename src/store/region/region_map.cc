#include "store/region/region_map.h"

#include <algorithm>
#include <iterator>

namespace rutile::store {

RegionMap::Spans::const_iterator RegionMap::FirstEndingAfter(std::string_view key) const {
  auto span = by_start_.upper_bound(key);
  if (span == by_start_.begin()) return span;
  const auto before = std::prev(span);
  return before->second.end.empty() || before->second.end > key ? before : span;
}

bool RegionMap::IsFree(const Region& region, RegionId ignored) const {
  if (region.id < kFirstUserRegion) return true;
  for (auto span = FirstEndingAfter(region.start_key); span != by_start_.end(); ++span) {
    if (!region.end_key.empty() && span->first >= region.end_key) return true;
    if (span->second.region != region.id && span->second.region != ignored) return false;
  }
  return true;
}

bool RegionMap::Claim(const Region& region) {
  if (region.id < kFirstUserRegion) return true;
  if (!IsFree(region)) return false;
  Erase(region.id);
  by_start_[region.start_key] = {.end = region.end_key, .region = region.id};
  starts_[region.id] = region.start_key;
  if (boundaries_ != nullptr) boundaries_->Add(region.start_key, region.end_key);
  return true;
}

bool RegionMap::Widen(Region region) {
  const auto start = starts_.find(region.id);
  if (start != starts_.end()) {
    const std::string& end = by_start_.at(start->second).end;
    region.start_key = std::min(region.start_key, start->second);
    region.end_key = end.empty() || region.end_key.empty() ? "" : std::max(region.end_key, end);
  }
  return Claim(region);
}

void RegionMap::Release(RegionId region) {
  Erase(region);
  if (auto successor = successors_.extract(region)) Widen(std::move(successor.mapped()));
}

void RegionMap::Erase(RegionId region) {
  if (on_change_) on_change_();
  const auto start = starts_.find(region);
  if (start == starts_.end()) return;
  by_start_.erase(start->second);
  if (boundaries_ != nullptr) boundaries_->Remove(start->second);
  starts_.erase(start);
}

std::vector<RegionId> RegionMap::Overlapping(std::string_view start, std::string_view end) const {
  std::vector<RegionId> regions;
  for (auto span = FirstEndingAfter(start); span != by_start_.end(); ++span) {
    if (!end.empty() && span->first >= end) break;
    regions.push_back(span->second.region);
  }
  return regions;
}

RegionId RegionMap::Seek(std::string_view key) const {
  const auto span = FirstEndingAfter(key);
  return span == by_start_.end() ? RegionId() : span->second.region;
}

std::vector<Region> RegionMap::Gaps(std::string_view start, std::string_view end) const {
  std::vector<Region> gaps;
  std::string from(start);
  for (auto span = FirstEndingAfter(start); span != by_start_.end(); ++span) {
    if (!end.empty() && span->first >= end) break;
    if (from < span->first) gaps.push_back({.start_key = from, .end_key = span->first});
    from = span->second.end;
    if (from.empty()) return gaps;
  }
  if (end.empty() || from < end) gaps.push_back({.start_key = from, .end_key = std::string(end)});
  return gaps;
}

RegionId RegionMap::Before(RegionId region) const {
  const auto start = starts_.find(region);
  if (start == starts_.end()) return {};
  const auto span = by_start_.find(start->second);
  if (span == by_start_.begin()) return {};
  const Span& before = std::prev(span)->second;
  return before.end == start->second ? before.region : RegionId();
}

}  // namespace rutile::store
