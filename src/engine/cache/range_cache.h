#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>

#include "base/mutex.h"
#include "engine/cache/cache_budget.h"
#include "engine/cache/changed_range.h"
#include "engine/cache/recent_writes.h"
#include "engine/cache/span_map.h"

namespace rutile::engine {

// A write discards a whole page, and a scan locks a mutex once for each page.
inline constexpr std::size_t kCachedPageBytes = std::size_t{15} << 10;

// Keeps what scans have learned about key ranges of one column family, for as long as no write
// changes it. Thread-safe.
class RangeCache {
 public:
  enum class Kind : std::uint8_t {
    kPage,  // A copy of consecutive records.
    kGap,   // A range without records, in which the backing engine has many tombstones.
    kDead,  // See DeadSpans.
  };
  struct PageLookup : SpanMap::PageLookup {
    bool wants_page = false;  // After a miss, this asks the reader to copy a page.
  };

  // `budget` must outlive the cache.
  explicit RangeCache(CacheBudget& budget) : budget_(budget) {}

  // See SpanMap.
  SpanMap::Reach Forward(Kind kind, std::string_view key, CacheVersion version, std::uint64_t at);
  SpanMap::Reach Backward(Kind kind, std::string_view key, CacheVersion version, std::uint64_t at);
  PageLookup FindPage(std::string_view key, CacheVersion version);

  // Keeps `span`, except where it has been written to since its version.
  void Offer(Kind kind, KnownSpan span);
  // `end` must not be empty.
  void OnWrite(std::string_view begin, std::string_view end, CacheVersion version);
  // Forgets what it knows about `range`, and rejects all offers that overlap it until EndChange().
  void BeginChange(const std::shared_ptr<const ChangedRange>& range);
  // REQUIRES: the range's `visible_from` is set.
  void EndChange(const std::shared_ptr<const ChangedRange>& range);
  // Evicts spans until the cache is within its limit.
  void Trim();

 private:
  using Maps = std::array<SpanMap, 3>;

  SpanMap& Of(Kind kind) REQUIRES(mutex_) { return maps_[static_cast<std::size_t>(kind)]; }
  void EvictAndCharge() REQUIRES(mutex_);

  CacheBudget& budget_;
  Mutex mutex_;
  std::size_t charged_ GUARDED_BY(mutex_) = 0;  // The memory of all maps.
  RecentWrites recent_writes_ GUARDED_BY(mutex_);
  Maps maps_ GUARDED_BY(mutex_);
  CacheAdmission page_admission_ GUARDED_BY(mutex_){std::size_t{8} << 20};
  CacheVersion oldest_version_ GUARDED_BY(mutex_) = 0;  // Older offers are rejected.
  std::vector<std::shared_ptr<const ChangedRange>> changing_ GUARDED_BY(mutex_);
};

}  // namespace rutile::engine
