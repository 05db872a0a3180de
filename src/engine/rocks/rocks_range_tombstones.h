#pragma once

#include <memory>

#include "engine/rocks/rocks_read.h"
#include "engine/rocks/stoppable_thread.h"

namespace rutile::engine {

// Rutile writes no range tombstones, because of a bug in RocksDB before 8.7: if an SST contains
// one, an iterator that cannot read the next file may skip the rest of the level without reporting
// an error. This file handles the SSTs of earlier Rutile versions, which did write range
// tombstones.

// Returns an iterator that honors range tombstones, and fails instead of skipping any live key.
std::unique_ptr<rocksdb::Iterator> NewCrossCheckedIterator(const RocksColumnFamily& family,
                                                           const rocksdb::ReadOptions& options);

// Removes the range tombstones from a database. On its own thread, it compacts the SSTs that
// contain any, and retries with backoff until none is left. The destructor stops the thread.
class RangeTombstoneRemover {
 public:
  // Clears `families.may_have_range_tombstones` when it has finished. A small database without
  // range tombstones needs no thread, and is finished on return. `families` must outlive this
  // object.
  explicit RangeTombstoneRemover(RocksColumnFamilies& families);

 private:
  void Run();
  // Compacts the SSTs that have range tombstones. Returns true only if it found none.
  bool RemoveFrom(rocksdb::ColumnFamilyHandle* family);

  RocksColumnFamilies& families_;
  StoppableThread thread_;
};

}  // namespace rutile::engine
