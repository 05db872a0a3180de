#pragma once

#include <cstddef>
#include <deque>
#include <utility>

#include "client/watch.h"
#include "client/watch/change_buffer.h"

namespace rutile::client {

// A batch ends when its changes take this much memory, or with the transaction that exceeds it.
inline constexpr std::size_t kWatchBatchBytes = std::size_t{4} << 20;

// Collects changes that need no sorting into batches: the initial state, and the changes of a watch
// without timestamps. Not thread-safe.
class BatchQueue {
 public:
  void Add(Change change, bool is_initial) {
    if (empty() || batches_.back().batch.is_initial != is_initial ||
        batches_.back().bytes >= kWatchBatchBytes) {
      batches_.push_back({.batch = {.is_initial = is_initial}});
    }
    const std::size_t bytes = MemoryOf(change);
    bytes_ += bytes;
    batches_.back().bytes += bytes;
    batches_.back().batch.changes.push_back(std::move(change));
  }
  // Requires !empty().
  WatchBatch Take() {
    Entry entry = std::move(batches_.front());
    batches_.pop_front();
    bytes_ -= entry.bytes;
    return std::move(entry.batch);
  }

  bool empty() const { return batches_.empty(); }
  std::size_t bytes() const { return bytes_; }

 private:
  struct Entry {
    WatchBatch batch = {};
    std::size_t bytes = 0;
  };

  std::deque<Entry> batches_;
  std::size_t bytes_ = 0;
};

}  // namespace rutile::client
