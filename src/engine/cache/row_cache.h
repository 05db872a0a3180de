#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/id_index.h"
#include "base/mutex.h"
#include "base/strong_id.h"
#include "engine/cache/cache_budget.h"
#include "engine/cache/changed_range.h"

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
  // Disowns the rows in `range`, and the offers of snapshots that may not see its change. Rows are
  // not ordered, so each is compared with the range when it is next used.
  void Invalidate(const std::shared_ptr<const ChangedRange>& range);
  // Evicts rows until the cache is within its limit.
  void Trim();

 private:
  static constexpr std::size_t kShards = 16;
  // A row that is not used during this many invalidations is dropped without a comparison.
  static constexpr std::size_t kMaxChangedRanges = 256;

  using KeyHash = StrongId<struct KeyHashTag>;

  // A header that is followed by the key and the value in the same allocation. A hit therefore
  // misses the CPU cache only in the index and in the row.
  struct Row {
    enum class ExtraBytes : std::size_t {};
    static void* operator new(std::size_t size, ExtraBytes extra) {
      return ::operator new(size + static_cast<std::size_t>(extra));
    }
    static void operator delete(void* row) { ::operator delete(row); }

    char* bytes() { return reinterpret_cast<char*>(this + 1); }
    std::string_view key() { return {bytes(), key_size}; }
    std::string_view value() { return {bytes() + key_size, value_size}; }
    std::size_t memory() const;

    KeyHash hash;
    CacheVersion version = kNoCacheVersion;
    std::uint32_t position = 0;  // Its index in Shard::clock.
    std::uint32_t checked = 0;   // The last value of Shard::changes at which it was current.
    std::uint16_t capacity = 0;
    std::uint16_t key_size = 0;
    std::uint16_t value_size = 0;
    bool exists = false;
    bool was_hit = false;  // Since the clock hand last passed.
  };

  struct Shard {
    CacheVersion& LastWriteOf(KeyHash hash) REQUIRES(mutex) {
      return last_writes[hash.value() / kShards % last_writes.size()];
    }

    Mutex mutex;
    IdIndex<KeyHash, Row> index GUARDED_BY(mutex);  // It has exactly the rows of `clock`.
    std::vector<std::unique_ptr<Row>> clock GUARDED_BY(mutex);
    std::size_t hand GUARDED_BY(mutex) = 0;
    std::size_t bytes GUARDED_BY(mutex) = 0;
    CacheAdmission admission GUARDED_BY(mutex){(std::size_t{8} << 20) / kShards};
    // The version of the last write to any key with a given hash. An older offer may be outdated.
    std::array<CacheVersion, 64> last_writes GUARDED_BY(mutex) = {};
    // The latest invalidations, and the number of all so far, which may wrap around.
    std::deque<std::shared_ptr<const ChangedRange>> changed GUARDED_BY(mutex);
    std::uint32_t changes GUARDED_BY(mutex) = 0;
    CacheVersion oldest_offer GUARDED_BY(mutex) = 0;  // Forgotten ranges may outdate older ones.
    // Offers from this version on see all of `changed`. It is computed on demand.
    CacheVersion sees_all_changes GUARDED_BY(mutex) = 0;
  };

  static KeyHash HashOf(std::string_view key);
  Shard& ShardOf(KeyHash hash) { return shards_[hash.value() % kShards]; }
  // Returns the row of `key` if it is up to date.
  static Row* CurrentRow(Shard& shard, KeyHash hash, std::string_view key) REQUIRES(shard.mutex);
  // Returns whether a snapshot with `version` may have missed an invalidation of `key`.
  static bool IsOutdated(Shard& shard, std::string_view key, CacheVersion version)
      REQUIRES(shard.mutex);
  void Store(Shard& shard, KeyHash hash, std::string_view key, CacheVersion version,
             std::string_view suffix, std::optional<std::string_view> value) REQUIRES(shard.mutex);
  // Returns the row with `hash`, after adding it or replacing it with a larger one if necessary.
  Row& Reserve(Shard& shard, KeyHash hash, std::size_t bytes) REQUIRES(shard.mutex);
  void Evict(Shard& shard) REQUIRES(shard.mutex);
  void Resize(Shard& shard, std::size_t before, std::size_t after) REQUIRES(shard.mutex);

  CacheBudget& budget_;
  std::array<Shard, kShards> shards_;
};

}  // namespace rutile::engine
