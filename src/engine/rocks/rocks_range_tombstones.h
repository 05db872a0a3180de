#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <thread>

#include "engine/rocks/rocks_read.h"

namespace rutile::engine {

// Range deletions are a trap: where a file has any, RocksDB before 8.7 may skip all that a level
// has left when it cannot read the next file, and say nothing. So we write none. These are for the
// files of earlier versions, which did.

// A walk that heeds range deletions, and fails where it would leave out anything else.
std::unique_ptr<rocksdb::Iterator> NewGuardedWalk(const RocksFamily& family,
                                                  const rocksdb::ReadOptions& options);

// Looks through the files on a thread of its own, and rewrites those that have range deletions.
class OldRangesRemover {
 public:
  // Says in `families`, which outlive it, when there are none any more.
  explicit OldRangesRemover(RocksFamilies& families);
  ~OldRangesRemover();
  OldRangesRemover(const OldRangesRemover&) = delete;
  OldRangesRemover& operator=(const OldRangesRemover&) = delete;

 private:
  void Run();
  // False: not all of it could be done now.
  bool RemoveFrom(rocksdb::ColumnFamilyHandle* family);
  // False: it is to end.
  bool Pause(std::chrono::milliseconds time);

  RocksFamilies& families_;
  std::atomic<bool> ends_ = false;
  std::mutex mutex_;
  std::condition_variable end_;
  std::thread thread_;  // The last member: it uses the others.
};

}  // namespace rutile::engine
