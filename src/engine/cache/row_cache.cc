#include "engine/cache/row_cache.h"

#include <functional>
#include <utility>

namespace rutile::engine {
namespace {

// The hash table's node and bucket, the clock's entry, and the allocator's rounding.
constexpr std::size_t kRowOverheadBytes = 112;

std::size_t HashOfRow(std::string_view key) { return std::hash<std::string_view>()(key); }

}  // namespace

bool RowCache::Find(std::string_view key, CacheVersion version, std::optional<std::string>* value) {
  const std::size_t hash = HashOfRow(key);
  Shard& shard = shards_[hash % kShards];
  MutexLock lock(shard.mutex);
  Row* row = CurrentRow(shard, hash, key);
  if (row == nullptr || row->version > version) return false;
  row->was_hit = true;
  shard.admission.OnHit(row->bytes.size() + kRowOverheadBytes);
  *value = row->exists ? std::optional(row->value()) : std::nullopt;
  return true;
}

void RowCache::Offer(std::string_view key, CacheVersion version, std::string_view suffix,
                     std::optional<std::string_view> value) {
  const std::size_t bytes = key.size() + value.value_or("").size();
  if (bytes > kMaxCachedRecordBytes || version < oldest_version_) return;
  const std::size_t hash = HashOfRow(key);
  Shard& shard = shards_[hash % kShards];
  MutexLock lock(shard.mutex);
  if (shard.LastWriteOf(hash) > version) return;
  if (shard.admission.Admit(bytes + kRowOverheadBytes)) {
    Store(shard, hash, key, version, suffix, value);
  }
}

void RowCache::OnPut(std::string_view key, CacheVersion version, std::string_view suffix,
                     std::string_view value) {
  if (key.size() + value.size() > kMaxCachedRecordBytes) return OnDelete(key, version);
  const std::size_t hash = HashOfRow(key);
  Shard& shard = shards_[hash % kShards];
  MutexLock lock(shard.mutex);
  shard.LastWriteOf(hash) = version;
  const Row* row = CurrentRow(shard, hash, key);
  if (row == nullptr || (row->exists && row->value().substr(0, suffix.size()) < suffix)) return;
  Store(shard, hash, key, version, suffix, value);
}

void RowCache::OnDelete(std::string_view key, CacheVersion version) {
  const std::size_t hash = HashOfRow(key);
  Shard& shard = shards_[hash % kShards];
  MutexLock lock(shard.mutex);
  shard.LastWriteOf(hash) = version;
  if (Row* row = CurrentRow(shard, hash, key)) row->version = kNoCacheVersion;
}

void RowCache::Trim() {
  for (Shard& shard : shards_) {
    MutexLock lock(shard.mutex);
    Evict(shard);
  }
}

RowCache::Row* RowCache::CurrentRow(Shard& shard, std::size_t hash, std::string_view key) const {
  const auto found = shard.rows.find(hash);
  if (found == shard.rows.end()) return nullptr;
  Row& row = found->second;
  const bool is_current = row.version != kNoCacheVersion && row.version >= oldest_version_;
  return is_current && row.key() == key ? &row : nullptr;
}

void RowCache::Store(Shard& shard, std::size_t hash, std::string_view key, CacheVersion version,
                     std::string_view suffix, std::optional<std::string_view> value) {
  const auto [position, is_new] = shard.rows.try_emplace(hash);
  if (is_new) shard.clock.push_back(hash);
  Row& row = position->second;
  const std::size_t before = is_new ? 0 : row.bytes.capacity() + kRowOverheadBytes;
  row.bytes.reserve(key.size() + suffix.size() + value.value_or("").size());
  row.bytes.assign(key).append(suffix).append(value.value_or(""));
  row.version = version;
  row.key_size = static_cast<std::uint32_t>(key.size());
  row.exists = value.has_value();
  const std::size_t after = row.bytes.capacity() + kRowOverheadBytes;
  shard.bytes += after - before;
  budget_.Resize(before, after);
  Evict(shard);
}

void RowCache::Evict(Shard& shard) {
  const std::size_t before = shard.bytes;
  for (int spared = 0; shard.bytes > budget_.limit() / kShards; shard.clock.pop_front()) {
    const auto oldest = shard.rows.find(shard.clock.front());
    if (std::exchange(oldest->second.was_hit, false) && ++spared <= kMaxSparedPerEviction) {
      shard.clock.push_back(oldest->first);
      continue;
    }
    shard.bytes -= oldest->second.bytes.capacity() + kRowOverheadBytes;
    shard.rows.erase(oldest);
  }
  budget_.Resize(before, shard.bytes);
}

}  // namespace rutile::engine
