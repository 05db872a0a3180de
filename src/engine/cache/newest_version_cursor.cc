#include "engine/cache/newest_version_cursor.h"

namespace rutile::engine {

void NewestVersionCursor::Seek(std::string_view target) {
  RUTILE_CHECK(target.size() >= kVersionBytes);
  SeekNewest(target.substr(0, target.size() - kVersionBytes));
  if (Valid() && key() < target) SeekStored(target);
}

void NewestVersionCursor::Next() {
  RUTILE_CHECK(Valid());
  if (cached_row_) {
    SeekStored(cached_key_);
    // The compaction filter may have dropped the cached version.
    if (!Valid() || key() != cached_key_) return;
  }
  stored_->Next();
  Follow(*stored_);
}

void NewestVersionCursor::SeekNewest(std::string_view row) {
  RowCache& rows = reader_.cache.rows(ColumnFamily::kWrite);
  cached_key_.reserve(row.size() + kVersionBytes);
  cached_key_ = row;
  if (rows.Find(row, reader_.version, &cached_row_)) {
    if (!cached_row_) return Invalidate();
    cached_key_.append(*cached_row_, 0, kVersionBytes);
    return MoveTo(cached_key_, std::string_view(*cached_row_).substr(kVersionBytes));
  }
  SeekStored(cached_key_.append(kVersionBytes, '\0'));
  if (Valid()) return rows.Offer(row, reader_.version, key().substr(row.size()), value());
  if (status().ok()) rows.Offer(row, reader_.version, {}, std::nullopt);
}

void NewestVersionCursor::SeekStored(std::string_view target) {
  cached_row_.reset();
  if (stored_ == nullptr) stored_ = reader_.NewVersionCursor();
  stored_->Seek(target);
  Follow(*stored_);
}

}  // namespace rutile::engine
