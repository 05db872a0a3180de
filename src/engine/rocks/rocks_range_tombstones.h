#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <thread>

#include "engine/rocks/rocks_read.h"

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
  // Clears `families.may_have_range_tombstones` when it has finished. `families` must outlive this
  // object.
  explicit RangeTombstoneRemover(RocksColumnFamilies& families);
  ~RangeTombstoneRemover();
  RangeTombstoneRemover(const RangeTombstoneRemover&) = delete;
  RangeTombstoneRemover& operator=(const RangeTombstoneRemover&) = delete;

 private:
  void Run();
  // Compacts the SSTs that have range tombstones. Returns true only if it found none.
  bool RemoveFrom(rocksdb::ColumnFamilyHandle* family);
  // Sleeps for `time`. Returns false if the remover is stopping.
  bool WaitUnlessStopped(std::chrono::nanoseconds time);

  RocksColumnFamilies& families_;
  std::atomic<bool> is_stopping_ = false;
  std::mutex mutex_;
  std::condition_variable stop_requested_;
  std::thread thread_;  // It is declared last because it uses the other members.
};

}  // namespace rutile::engine
