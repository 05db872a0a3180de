#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "engine/kv_engine.h"
#include "engine/rocks/rocks_read.h"

namespace rutile::engine {

// Where a value is stored in a blob file.
struct BlobIndex {
  // RocksDB's db/blob/blob_index.h defines the encoding.
  static BlobIndex Decode(std::string_view encoded);

  std::uint64_t file = 0;
  std::uint64_t offset = 0;  // The offset of the value, which follows its header and its key.
  std::uint64_t bytes = 0;
  std::uint8_t compression = 0;
};

// One of the records that RocksDB holds for a key. All but the newest wait for a compaction.
struct StoredVersion {
  std::uint64_t value_bytes = 0;  // It is zero for a tombstone.
  std::optional<BlobIndex> blob = {};
};

// Calls `visit` for each key within `bounds`, with its records from the newest to the oldest, until
// it returns false. Unlike an iterator, this reads no blob. Blocking.
//
// RocksDB reports no read errors here, so the walk may silently end early. A caller must be correct
// whichever keys it misses.
void ForEachStoredKey(
    const RocksColumnFamily& family, const Bounds& bounds,
    const std::function<bool(const std::string& key, std::span<const StoredVersion>)>& visit);

}  // namespace rutile::engine
