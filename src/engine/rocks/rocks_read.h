#pragma once

#include <array>
#include <atomic>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"
#include "engine/kv_engine.h"

namespace rocksdb {
class ColumnFamilyHandle;
class DB;
class Iterator;
class Snapshot;
class Status;
struct ReadOptions;
}  // namespace rocksdb

namespace rutile::engine {

class RocksMetaCopies;
class RocksSuspects;

// One family of an open database: what reading needs. All of it outlives it.
struct RocksFamily {
  // How a read has ended, in our words.
  Status StatusOf(const rocksdb::Status& status) const;

  rocksdb::DB& db;
  rocksdb::ColumnFamilyHandle* handle = nullptr;
  const std::string& directory;  // For messages.
  RocksSuspects& suspects;
  // Whether files may have range deletions: see rocks_range_tombstones.h.
  bool may_have_ranges = true;
};

// By Family's number.
using RocksHandles = std::array<rocksdb::ColumnFamilyHandle*, kAllFamilies.size()>;

// All families of an open database, which outlives it.
struct RocksFamilies {
  RocksFamily Of(Family family) const {
    return {.db = db,
            .handle = handles[static_cast<std::size_t>(family)],
            .directory = directory,
            .suspects = suspects,
            .may_have_ranges = may_have_ranges.load(std::memory_order_acquire)};
  }

  rocksdb::DB& db;
  const RocksHandles handles;
  const std::string directory;
  RocksSuspects& suspects;
  const RocksMetaCopies& meta_copies;
  std::atomic<bool> may_have_ranges = true;
};

// A walk that fails where it cannot read all. Use no other.
std::unique_ptr<rocksdb::Iterator> NewWalk(const RocksFamily& family, rocksdb::ReadOptions options);

// These read `snapshot`, or, when it is null, this moment.
Result<std::optional<std::string>> GetFromRocks(const RocksFamily& family,
                                                const rocksdb::Snapshot* snapshot,
                                                std::string_view key);
std::unique_ptr<Iterator> NewRocksIterator(const RocksFamily& family,
                                           const rocksdb::Snapshot* snapshot, Bounds bounds);
// Snapshot::NewVersionCursor(); `writes` is kWrite, which ConfigureFamily() prepares for it.
std::unique_ptr<Cursor> NewRocksVersionCursor(const RocksFamily& writes,
                                              const rocksdb::Snapshot* snapshot);

// The greatest key of the family; nothing when it is empty.
Result<std::optional<std::string>> LastKeyInRocks(const RocksFamily& family);

// RocksDB counts each comparison of a thread unless told not to, and nobody reads that.
void StopCounting();

}  // namespace rutile::engine
