#pragma once

#include <atomic>
#include <cstdint>
#include <string>

#include "base/mutex.h"
#include "base/status.h"

namespace rutile::engine {

// Tracks the engine's durable sequence number and its first fatal error. RocksDB's background
// threads report both. Thread-safe.
class RocksHealth {
 public:
  // Records that all writes up to `sequence` are durable. A lower value than before is ignored.
  void RaiseDurable(std::uint64_t sequence);
  std::uint64_t durable() const { return durable_.load(std::memory_order_acquire); }

  // Records `failure`, which must not be OK, unless there already is one. Returns the first
  // failure, which is permanent.
  Status Fail(Status failure);
  // Returns the first failure, or OK if there is none.
  Status Check() const;

 private:
  std::atomic<std::uint64_t> durable_ = 0;
  std::atomic<bool> failed_ = false;  // Lets Check() skip the mutex until there is a failure.

  mutable Mutex mutex_;
  Status failure_ GUARDED_BY(mutex_);
};

}  // namespace rutile::engine
