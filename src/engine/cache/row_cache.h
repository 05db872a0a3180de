#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>

#include "base/mutex.h"
#include "engine/cache/cache_budget.h"

namespace rutile::engine {

// Caches the results of point lookups in one column family, including the absence of a key. A put
// updates the row, so a row that is both read and written stays cached. Eviction follows the CLOCK
// algorithm.
//
// In kWrite, a row is the newest version of a key. Its value begins with the version suffix.
//
// Thread-safe: rows are divided into shards by their hash.
class RowCache {
 public:
  // `budget` must outlive the cache.
  explicit RowCache(CacheBudget& budget) : budget_(budget) {}

  // Returns whether the row is cached for a snapshot with `version`, and if so sets `*value`.
  bool Find(std::string_view key, CacheVersion version, std::optional<std::string>* value);
  // Offers what a snapshot with `version` has read.
  void Offer(std::string_view key, CacheVersion version, std::string_view suffix,
             std::optional<std::string_view> value);

  // A put replaces the row unless that has a smaller suffix. Outside kWrite, `suffix` is empty.
  void OnPut(std::string_view key, CacheVersion version, std::string_view suffix,
             std::string_view value);
  void OnDelete(std::string_view key, CacheVersion version);
  // Disowns the rows and the offers of all versions below `version`, in constant time.
  void SetOldestVersion(CacheVersion version) { oldest_version_ = version; }
  // Evicts rows until the cache is within its limit.
  void Trim();

 private:
  static constexpr std::size_t kShards = 16;

  struct Row {
    std::string_view key() const { return std::string_view(bytes).substr(0, key_size); }
    std::string_view value() const { return std::string_view(bytes).substr(key_size); }

    std::string bytes;  // The key, followed by the value.
    CacheVersion version = kNoCacheVersion;
    std::uint32_t key_size = 0;
    bool exists = false;
    bool was_hit = false;  // Since the clock hand last passed.
  };

  struct Shard {
    CacheVersion& LastWriteOf(std::size_t hash) REQUIRES(mutex) {
      return last_writes[hash / kShards % last_writes.size()];
    }

    Mutex mutex;
    // Looked up only, by the hash of the key.
    std::unordered_map<std::size_t, Row> rows GUARDED_BY(mutex);
    std::size_t bytes GUARDED_BY(mutex) = 0;
    CacheAdmission admission GUARDED_BY(mutex){(std::size_t{8} << 20) / kShards};
    std::deque<std::size_t> clock GUARDED_BY(mutex);  // Holds the hash of each row once.
    // The version of the last write to any key with a given hash. An older offer may be outdated.
    std::array<CacheVersion, 64> last_writes GUARDED_BY(mutex) = {};
  };

  // Returns the row of `key` if it is up to date.
  Row* CurrentRow(Shard& shard, std::size_t hash, std::string_view key) const REQUIRES(shard.mutex);
  void Store(Shard& shard, std::size_t hash, std::string_view key, CacheVersion version,
             std::string_view suffix, std::optional<std::string_view> value) REQUIRES(shard.mutex);
  void Evict(Shard& shard) REQUIRES(shard.mutex);

  CacheBudget& budget_;
  std::atomic<CacheVersion> oldest_version_ = 0;
  std::array<Shard, kShards> shards_;
};

}  // namespace rutile::engine
