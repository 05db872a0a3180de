#include "engine/cache/range_cache.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/exceptions.h"

namespace rutile::engine {
namespace {

// Gaps and dead spans are small and save much, so they do not compete with pages. This is enough
// for thousands of each.
constexpr std::size_t kMinEmptySpanBytes = std::size_t{1} << 20;

}  // namespace

SpanMap::Reach RangeCache::Forward(Kind kind, std::string_view key, CacheVersion version,
                                   std::uint64_t at) {
  MutexLock lock(mutex_);
  return Of(kind).Forward(key, version, at);
}

SpanMap::Reach RangeCache::Backward(Kind kind, std::string_view key, CacheVersion version,
                                    std::uint64_t at) {
  MutexLock lock(mutex_);
  return Of(kind).Backward(key, version, at);
}

RangeCache::PageLookup RangeCache::FindPage(std::string_view key, CacheVersion version) {
  MutexLock lock(mutex_);
  PageLookup found{Of(Kind::kPage).FindPage(key, version)};
  if (found.page != nullptr) {
    page_admission_.OnHit(kCachedPageBytes);
  } else {
    found.wants_page = version >= oldest_version_ && page_admission_.Admit(kCachedPageBytes);
  }
  return found;
}

void RangeCache::Offer(Kind kind, KnownSpan span) {
  const CacheVersion version = span.version;
  if (span.end <= span.begin) return;
  // A span that was added but not cut would hide later writes.
  const AbortOnException guard("caching a key range");
  MutexLock lock(mutex_);
  if (version < oldest_version_ || !recent_writes_.HasAllAfter(version)) return;
  const auto overlaps = [&span](const auto& range) {
    return range->begin < span.end && (range->end.empty() || span.begin < range->end);
  };
  if (std::ranges::any_of(changing_, overlaps)) return;
  std::vector<std::pair<std::string_view, std::string_view>> written;
  recent_writes_.ForEachAfter(version, [&](std::string_view begin, std::string_view end) {
    if (begin < span.end && span.begin < end) written.emplace_back(begin, end);
  });
  if (kind == Kind::kPage && !written.empty()) return;
  Of(kind).Add(std::move(span));
  for (const auto& [begin, end] : written) Of(kind).Cut(begin, end);
  EvictAndCharge();
}

void RangeCache::OnWrite(std::string_view begin, std::string_view end, CacheVersion version) {
  MutexLock lock(mutex_);
  recent_writes_.Add(begin, end, version);
  if (charged_ == 0) return;
  for (SpanMap& map : maps_) map.Cut(begin, end);
  EvictAndCharge();
}

void RangeCache::BeginChange(const std::shared_ptr<const ChangedRange>& range) {
  Maps forgotten;  // It is destroyed after the mutex is released.
  MutexLock lock(mutex_);
  changing_.push_back(range);
  if (range->end.empty()) {
    maps_.swap(forgotten);
  } else {
    for (SpanMap& map : maps_) map.Cut(range->begin, range->end);
  }
  EvictAndCharge();
}

void RangeCache::EndChange(const std::shared_ptr<const ChangedRange>& range) {
  MutexLock lock(mutex_);
  std::erase(changing_, range);
  if (range->end.empty()) {
    oldest_version_ = range->visible_from;
  } else {
    recent_writes_.Add(range->begin, range->end, range->visible_from);
  }
}

void RangeCache::Trim() {
  MutexLock lock(mutex_);
  EvictAndCharge();
}

void RangeCache::EvictAndCharge() {
  Of(Kind::kPage).Trim(budget_.limit());
  for (const Kind kind : {Kind::kGap, Kind::kDead}) {
    Of(kind).Trim(std::max(kMinEmptySpanBytes, budget_.limit() / 32));
  }
  std::size_t bytes = 0;
  for (const SpanMap& map : maps_) bytes += map.bytes();
  budget_.Resize(std::exchange(charged_, bytes), bytes);
}

}  // namespace rutile::engine
