#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>

#include "base/mutex.h"
#include "base/status.h"
#include "base/time.h"
#include "codec/fences.h"
#include "env/env.h"
#include "store/region/region.h"

namespace rutile::kv {

// The write fences that one node enforces. They name keys and not regions, so splits and merges do
// not concern them.
//
// A write is checked when it starts, and may then wait for a latch or a lock. So each new table
// also moves a cutoff, and replicas send the writes that arrived before it back to their clients.
// Once the entries that were proposed by then are applied, only a fence's holder changes its keys.
//
// Thread-safe. Without a fence, a check costs one atomic load.
class WriteFences {
 public:
  using Touches = std::function<bool(const codec::FencedRange&)>;

  void Install(codec::FenceTable table, const Clock& clock);
  // While this is set, the table may lack a fence, so all writes have to wait.
  void SetOutdated(bool is_outdated);

  // If this is false, every check succeeds.
  bool is_active() const { return is_active_.load(std::memory_order_acquire); }
  // Returns kInvalidArgument if the write of `task` touches another's fence, and kUnavailable if it
  // should be retried.
  Status Check(std::uint64_t task, const Touches& touches) const;
  // The same for a write that may change any key of `region`.
  Status CheckRegion(std::uint64_t task, const store::Region& region) const;

  std::shared_ptr<const codec::FenceTable> table() const;
  // See store::ReplicaOptions::write_cutoff.
  std::shared_ptr<const std::atomic<Instant>> cutoff() const { return cutoff_; }

 private:
  const std::shared_ptr<std::atomic<Instant>> cutoff_ =
      std::make_shared<std::atomic<Instant>>(Instant::min());
  std::atomic<bool> is_active_ = false;
  mutable Mutex mutex_;
  std::shared_ptr<const codec::FenceTable> table_ GUARDED_BY(mutex_) =
      std::make_shared<const codec::FenceTable>();
  bool is_outdated_ GUARDED_BY(mutex_) = false;
};

// Returns whether `region` may hold keys of `range`.
bool MayHoldKeysOf(const store::Region& region, const codec::FencedRange& range);

}  // namespace rutile::kv
