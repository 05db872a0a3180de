#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "engine/cache/cache_reader.h"

namespace rutile::engine {

// Implements Snapshot::NewVersionCursor() with the row cache, which has the newest version of a
// key. It opens a cursor of the backing engine only after a miss, or for older versions.
class NewestVersionCursor final : public PositionedCursor<Cursor> {
 public:
  explicit NewestVersionCursor(const CacheReader& reader) : reader_(reader) {}

  void Seek(std::string_view target) override;
  void Next() override;

 private:
  void SeekNewest(std::string_view row);
  void SeekStored(std::string_view target);

  const CacheReader& reader_;
  std::unique_ptr<Cursor> stored_;
  // These hold the current record if it came from the cache.
  std::string cached_key_;
  std::optional<std::string> cached_row_;
};

}  // namespace rutile::engine
