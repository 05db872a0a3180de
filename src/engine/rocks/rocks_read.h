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

class RocksIteratorPool;
class RocksMetaCopies;
class RocksSuspects;

// Everything that is needed to read one column family of an open database. It is cheap to copy, and
// the objects that it refers to must outlive it.
struct RocksColumnFamily {
  // Converts the outcome of a read. If it indicates damage, records the SST as a suspect and
  // returns kCorruption.
  Status ToReadStatus(const rocksdb::Status& status) const;

  rocksdb::DB& db;
  rocksdb::ColumnFamilyHandle* handle = nullptr;
  const std::string& directory;  // It is used in error messages.
  RocksSuspects& suspects;
  // Whether SSTs may contain range tombstones; see rocks_range_tombstones.h.
  bool may_have_range_tombstones = true;
  bool fills_cache = true;                 // Whether reads may add blocks to the block cache.
  RocksIteratorPool* iterators = nullptr;  // Without a pool, each cursor opens a new iterator.
};

// The handles are indexed by the value of ColumnFamily.
using RocksHandles = std::array<rocksdb::ColumnFamilyHandle*, kAllColumnFamilies.size()>;

// All column families of an open database, which must outlive this object. Thread-safe.
struct RocksColumnFamilies {
  RocksColumnFamily Of(ColumnFamily family) const {
    return {.db = db,
            .handle = handles[static_cast<std::size_t>(family)],
            .directory = directory,
            .suspects = suspects,
            .may_have_range_tombstones = may_have_range_tombstones.load(std::memory_order_acquire)};
  }

  rocksdb::DB& db;
  const RocksHandles handles;
  const std::string directory;
  RocksSuspects& suspects;
  const RocksMetaCopies& meta_copies;
  // It is cleared once no SST contains a range tombstone, and never set again.
  std::atomic<bool> may_have_range_tombstones = true;
};

// Returns an iterator that fails on a read error instead of silently skipping keys. Always use this
// instead of DB::NewIterator().
std::unique_ptr<rocksdb::Iterator> NewCheckedIterator(const RocksColumnFamily& family,
                                                      rocksdb::ReadOptions options);

// These read from `snapshot`, or the latest state if it is null.
Result<std::optional<std::string>> GetFromRocks(const RocksColumnFamily& family,
                                                const rocksdb::Snapshot* snapshot,
                                                std::string_view key);
std::unique_ptr<Iterator> NewRocksIterator(const RocksColumnFamily& family,
                                           const rocksdb::Snapshot* snapshot, Bounds bounds);
// Implements Snapshot::NewVersionCursor(). `writes` must be kWrite, for which
// ConfigureColumnFamily() sets the prefix extractor.
std::unique_ptr<Cursor> NewRocksVersionCursor(const RocksColumnFamily& writes,
                                              const rocksdb::Snapshot* snapshot);

// Returns the greatest key of the column family, or nullopt if it is empty.
Result<std::optional<std::string>> LastKeyInRocks(const RocksColumnFamily& family);

}  // namespace rutile::engine
