#include "engine/cache/cached_snapshot.h"

#include <utility>

#include "engine/cache/gap_iterator.h"
#include "engine/cache/newest_version_cursor.h"
#include "engine/cache/page_iterator.h"
#include "env/disk_wait.h"

namespace rutile::engine {

CachedSnapshot::CachedSnapshot(PublishedData data, ReadCache& cache, bool is_bulk)
    : data_(std::move(data)),
      is_bulk_(is_bulk),
      bulk_view_(is_bulk ? data_.stored->NewBulkView() : nullptr),
      reader_{cache, bulk_view_ != nullptr ? *bulk_view_ : *data_.stored, data_.version} {}

Result<std::optional<std::string>> CachedSnapshot::Get(ColumnFamily family,
                                                       std::string_view key) const {
  DiskPolicy::CheckMayUseDisk();
  const ResidentRecords& resident = data_.resident;
  if (family == ColumnFamily::kLock && resident.locks()) return resident.locks()->Get(key);
  if (family == ColumnFamily::kMeta) {
    if (const auto* record = resident.FindInMeta(key)) return std::optional(record->value);
  }
  if (family == ColumnFamily::kWrite && IsAboveNewestVersion(key))
    return std::optional<std::string>();
  if (family != ColumnFamily::kDefault || is_bulk_) return reader_.stored.Get(family, key);

  RowCache& rows = reader_.cache.rows(family);
  std::optional<std::string> value;
  if (rows.Find(key, data_.version, &value)) return value;
  RUTILE_ASSIGN_OR_RETURN(value, reader_.stored.Get(family, key));
  rows.Offer(key, data_.version, {}, value);
  return value;
}

std::unique_ptr<Iterator> CachedSnapshot::NewIterator(ColumnFamily family, Bounds bounds) const {
  DiskPolicy::CheckMayUseDisk();
  const ResidentRecords& resident = data_.resident;
  if (bounds.verifies_ssts) return reader_.stored.NewIterator(family, std::move(bounds));
  if (family == ColumnFamily::kMeta) {
    return resident.OverlayMeta(reader_.stored.NewIterator(family, std::move(bounds)));
  }
  if (family == ColumnFamily::kLock && resident.locks()) {
    return resident.locks()->NewIterator(std::move(bounds));
  }
  // What such an iterator sees is incomplete, and must not be cached.
  if (bounds.newer_than != 0 || bounds.omits_blobs)
    return reader_.stored.NewIterator(family, std::move(bounds));
  if (family == ColumnFamily::kLock || bounds.is_bulk || is_bulk_) {
    return std::make_unique<GapIterator>(reader_, family, std::move(bounds));
  }
  return std::make_unique<PageIterator>(reader_, family, std::move(bounds));
}

std::unique_ptr<Cursor> CachedSnapshot::NewVersionCursor() const {
  DiskPolicy::CheckMayUseDisk();
  if (is_bulk_) return reader_.stored.NewVersionCursor();
  return std::make_unique<NewestVersionCursor>(reader_);
}

bool CachedSnapshot::IsAboveNewestVersion(std::string_view key) const {
  if (key.size() < kVersionBytes) return false;
  const std::string_view row = key.substr(0, key.size() - kVersionBytes);
  std::optional<std::string> newest;
  if (!reader_.cache.rows(ColumnFamily::kWrite).Find(row, data_.version, &newest)) return false;
  return !newest || key.substr(row.size()) < std::string_view(*newest).substr(0, kVersionBytes);
}

void CachedSnapshot::Add(ColumnFamily family, std::string_view begin, std::string_view end,
                         std::uint64_t since) const {
  reader_.cache.ranges(family).Offer(RangeCache::Kind::kDead,
                                     {std::string(begin), std::string(end), data_.version, since});
}

std::optional<std::string> CachedSnapshot::EndOf(ColumnFamily family, std::string_view key,
                                                 std::uint64_t at) const {
  RangeCache& ranges = reader_.cache.ranges(family);
  return ranges.Forward(RangeCache::Kind::kDead, key, data_.version, at).skips_to;
}

std::optional<std::string> CachedSnapshot::BeginOf(ColumnFamily family, std::string_view key,
                                                   std::uint64_t at) const {
  RangeCache& ranges = reader_.cache.ranges(family);
  return ranges.Backward(RangeCache::Kind::kDead, key, data_.version, at).skips_to;
}

}  // namespace rutile::engine
