#include "engine/cache/row_cache.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "base/exceptions.h"

namespace rutile::engine {
namespace {

// The header, the entries in the index and the clock, and the allocator's rounding.
constexpr std::size_t kRowOverheadBytes = 96;

}  // namespace

std::size_t RowCache::Row::memory() const { return capacity + kRowOverheadBytes; }

RowCache::KeyHash RowCache::HashOf(std::string_view key) {
  return KeyHash(std::hash<std::string_view>()(key));
}

bool RowCache::Find(std::string_view key, CacheVersion version, std::optional<std::string>* value) {
  const KeyHash hash = HashOf(key);
  Shard& shard = ShardOf(hash);
  MutexLock lock(shard.mutex);
  Row* row = CurrentRow(shard, hash, key);
  if (row == nullptr || row->version > version) return false;
  row->was_hit = true;
  shard.admission.OnHit(row->memory());
  *value = row->exists ? std::optional(row->value()) : std::nullopt;
  return true;
}

void RowCache::Offer(std::string_view key, CacheVersion version, std::string_view suffix,
                     std::optional<std::string_view> value) {
  const std::size_t bytes = key.size() + value.value_or("").size();
  if (bytes > kMaxCachedRecordBytes) return;
  const KeyHash hash = HashOf(key);
  Shard& shard = ShardOf(hash);
  MutexLock lock(shard.mutex);
  if (shard.LastWriteOf(hash) > version || IsOutdated(shard, key, version)) return;
  if (shard.admission.Admit(bytes + kRowOverheadBytes)) {
    Store(shard, hash, key, version, suffix, value);
  }
}

void RowCache::OnPut(std::string_view key, CacheVersion version, std::string_view suffix,
                     std::string_view value) {
  if (key.size() + value.size() > kMaxCachedRecordBytes) return OnDelete(key, version);
  const KeyHash hash = HashOf(key);
  Shard& shard = ShardOf(hash);
  MutexLock lock(shard.mutex);
  shard.LastWriteOf(hash) = version;
  Row* row = CurrentRow(shard, hash, key);
  if (row == nullptr || (row->exists && row->value().substr(0, suffix.size()) < suffix)) return;
  Store(shard, hash, key, version, suffix, value);
}

void RowCache::OnDelete(std::string_view key, CacheVersion version) {
  const KeyHash hash = HashOf(key);
  Shard& shard = ShardOf(hash);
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

void RowCache::Invalidate(const std::shared_ptr<const ChangedRange>& range) {
  const AbortOnException guard("invalidating cached rows");
  for (Shard& shard : shards_) {
    MutexLock lock(shard.mutex);
    shard.changed.push_back(range);
    ++shard.changes;
    shard.sees_all_changes = kNoCacheVersion;
    while (shard.changed.size() > kMaxChangedRanges &&
           shard.changed.front()->visible_from != kNoCacheVersion) {
      shard.oldest_offer = std::max(shard.oldest_offer, shard.changed.front()->visible_from.load());
      shard.changed.pop_front();
    }
  }
}

RowCache::Row* RowCache::CurrentRow(Shard& shard, KeyHash hash, std::string_view key) {
  Row* row = shard.index.Find(hash);
  if (row == nullptr || row->version == kNoCacheVersion || row->key() != key) return nullptr;
  if (row->checked == shard.changes) return row;
  const std::uint32_t unchecked = shard.changes - std::exchange(row->checked, shard.changes);
  if (unchecked <= shard.changed.size() &&
      std::none_of(shard.changed.end() - unchecked, shard.changed.end(),
                   [key](const auto& range) { return range->Touches(key); })) {
    return row;
  }
  row->version = kNoCacheVersion;
  return nullptr;
}

bool RowCache::IsOutdated(Shard& shard, std::string_view key, CacheVersion version) {
  if (version < shard.oldest_offer) return true;
  if (version >= shard.sees_all_changes) return false;
  CacheVersion latest = 0;
  for (const auto& range : shard.changed) {
    const CacheVersion visible_from = range->visible_from;
    if (version < visible_from && range->Touches(key)) return true;
    latest = std::max(latest, visible_from);
  }
  shard.sees_all_changes = latest;
  return false;
}

void RowCache::Store(Shard& shard, KeyHash hash, std::string_view key, CacheVersion version,
                     std::string_view suffix, std::optional<std::string_view> value) {
  const std::string_view rest = value.value_or("");
  Row& row = Reserve(shard, hash, key.size() + suffix.size() + rest.size());
  char* end = row.bytes();
  for (const std::string_view part : {key, suffix, rest}) end = std::ranges::copy(part, end).out;
  row.version = version;
  row.checked = shard.changes;
  row.key_size = static_cast<std::uint16_t>(key.size());
  row.value_size = static_cast<std::uint16_t>(suffix.size() + rest.size());
  row.exists = value.has_value();
  Evict(shard);
}

RowCache::Row& RowCache::Reserve(Shard& shard, KeyHash hash, std::size_t bytes) {
  Row* const old = shard.index.Find(hash);
  if (old != nullptr && old->capacity >= bytes) return *old;
  std::unique_ptr<Row> row(new (Row::ExtraBytes{bytes}) Row{
      .hash = hash,
      .position = old != nullptr ? old->position : static_cast<std::uint32_t>(shard.clock.size()),
      .capacity = static_cast<std::uint16_t>(bytes),
      .was_hit = old != nullptr && old->was_hit});
  const AbortOnException guard("caching a row");
  Resize(shard, old != nullptr ? old->memory() : 0, row->memory());
  if (old == nullptr) shard.clock.emplace_back();
  shard.index.Erase(hash);
  shard.index.Insert(hash, *row);
  std::unique_ptr<Row>& slot = shard.clock[row->position];
  slot = std::move(row);
  return *slot;
}

// The last row, which is usually the newest, fills the evicted one's place behind the hand.
void RowCache::Evict(Shard& shard) {
  const std::size_t limit = budget_.limit() / kShards;
  for (int spared = 0; shard.bytes > limit; ++shard.hand) {
    if (shard.hand >= shard.clock.size()) shard.hand = 0;
    std::unique_ptr<Row>& slot = shard.clock[shard.hand];
    if (std::exchange(slot->was_hit, false) && ++spared <= kMaxSparedPerEviction) continue;
    Resize(shard, slot->memory(), 0);
    shard.index.Erase(slot->hash);
    slot.swap(shard.clock.back());
    slot->position = static_cast<std::uint32_t>(shard.hand);
    shard.clock.pop_back();
  }
}

void RowCache::Resize(Shard& shard, std::size_t before, std::size_t after) {
  shard.bytes += after - before;
  budget_.Resize(before, after);
}

}  // namespace rutile::engine
