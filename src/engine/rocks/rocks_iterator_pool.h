#pragma once

#include <memory>
#include <vector>

#include "base/mutex.h"
#include "engine/kv_engine.h"
#include "engine/rocks/rocks_read.h"

namespace rutile::engine {

// Opens the RocksDB iterators of snapshots, and keeps them for the next read of the same snapshot.
// Readers share a snapshot until the next write, and opening an iterator is a large part of a short
// read.
//
// An idle iterator pins memtables and SSTs. The pool therefore keeps only those that see the latest
// write, and its owner must clear it after each write and before it releases a snapshot.
//
// Thread-safe.
class RocksIteratorPool {
  struct Entry;

 public:
  // The use of an iterator by one reader. It must not outlive the pool or the snapshot.
  class Lease {
   public:
    // The iterator must begin with a seek. With `is_prefix_seek`, it stays within the prefix of
    // each seek. A null `snapshot` reads the latest state.
    Lease(const RocksColumnFamily& family, const rocksdb::Snapshot* snapshot, Bounds bounds,
          bool is_prefix_seek);
    ~Lease();
    Lease(const Lease&) = delete;
    Lease& operator=(const Lease&) = delete;

    rocksdb::Iterator& iterator() const;
    const Bounds& bounds() const;

   private:
    RocksIteratorPool* const pool_;  // It is null if the iterator cannot be reused.
    std::unique_ptr<Entry> entry_;
  };

  // `db` must outlive the pool.
  explicit RocksIteratorPool(const rocksdb::DB& db);
  ~RocksIteratorPool();
  RocksIteratorPool(const RocksIteratorPool&) = delete;
  RocksIteratorPool& operator=(const RocksIteratorPool&) = delete;

  void Clear();

 private:
  struct Shape;

  // Returns null if no iterator with this shape is idle.
  std::unique_ptr<Entry> Take(const Shape& shape);
  void Give(std::unique_ptr<Entry> entry);

  const rocksdb::DB& db_;
  Mutex mutex_;
  std::vector<std::unique_ptr<Entry>> idle_ GUARDED_BY(mutex_);
};

}  // namespace rutile::engine
