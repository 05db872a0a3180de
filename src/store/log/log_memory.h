#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/bytes.h"
#include "base/quota.h"
#include "base/task.h"
#include "base/time.h"

namespace rutile::store {

// Limits the memory of one store's log path: admitted writes, the entry caches of all replicas, and
// entries that wait for the log writer or for apply.
//
// These stages share entries by reference and release them in any order. So the charge is attached
// to the payload, not to its holders: it is counted once, and is returned when the last reference
// is dropped. No accounting is needed when a log is truncated, compacted, evicted, replaced by a
// snapshot or destroyed.
//
// An entry that a client wrote is charged its payload plus Entry::kOverheadBytes. Entries that
// arrived in one message share its buffer, which is charged in full until the last of them is gone.
// Entries that the Raft core creates (a new leader's empty entry, configuration changes) are few
// and small, and are not charged.
//
// Client writes are rejected at the limit. Data that already exists (a leader's messages, entries
// read at startup) cannot be rejected, so usage may exceed the limit by what is in flight. While
// memory is scarce, followers accept new entries only after they have persisted and applied the
// earlier ones.
//
// Thread-safe. Charged payloads may outlive this object.
class LogMemory {
 public:
  explicit LogMemory(std::size_t limit_bytes);

  // Sets the callback that requests an eviction. It runs on the thread that needs memory, so it
  // should only post a task. It does not run again before EndEviction(). Set it before another
  // thread uses the object.
  void SetOnPressure(Task on_pressure) { on_pressure_ = std::move(on_pressure); }

  // Reserves memory for a write of `payload_bytes`. If memory is full, it returns nullopt and
  // requests an eviction that makes space for such a write.
  std::optional<QuotaCharge> TryReserve(std::size_t payload_bytes);
  // Returns `payload` as shared bytes that hold the charge `reserved`. If `reserved` is empty, the
  // payload is charged now, even beyond the limit.
  Bytes Adopt(std::string payload, QuotaCharge reserved);
  // Returns a charged copy of a buffer that `entries` entries share. It may exceed the limit.
  Bytes Copy(std::string_view shared, std::size_t entries);

  // Returns the quota, which outlives this object while any charge remains.
  std::shared_ptr<const MemoryQuota> quota() const { return quota_; }
  std::size_t used_bytes() const { return quota_->used_bytes(); }
  std::size_t limit_bytes() const { return quota_->limit_bytes(); }
  // Returns the total number of bytes ever charged. It is the logical clock that orders payloads by
  // age.
  std::uint64_t age() const { return age_.load(std::memory_order_relaxed); }
  // Returns the difference in age() below which payloads may be treated as equally old.
  std::uint64_t age_granularity() const { return limit_bytes() / 64 + 1; }

  // --- Eviction. One runs at a time, from the pressure callback until EndEviction().

  // Returns whether payloads should be evicted: more than three quarters of the limit are used, or
  // a rejected write would still not fit.
  bool needs_eviction() const;
  // Returns the age up to which payloads are evicted first. The newer ones take at most half of the
  // limit.
  std::uint64_t eviction_age() const;
  void RecordEvicted(std::size_t entry_bytes);
  void EndEviction();

  // Returns how long a region should delay writes before it proposes them. The delay is zero while
  // at least an eighth of the limit is free, and grows linearly to 100 ms at the limit. This slows
  // down clients that wait for responses, so that a slow stage can catch up before writes are
  // rejected.
  Duration WriteDelay() const;

  // Returns true from when less than an eighth of the limit is free until the eviction ends. See
  // LogCompactor::UpdateThrottle().
  bool scarce() const { return scarce_.load(std::memory_order_relaxed); }

  // --- For metrics.

  std::uint64_t rejected_writes() const { return rejected_.load(std::memory_order_relaxed); }
  // Returns how many batches of writes were delayed.
  std::uint64_t write_delays() const { return write_delays_.load(std::memory_order_relaxed); }
  void RecordWriteDelay() { write_delays_.fetch_add(1, std::memory_order_relaxed); }
  std::uint64_t evicted_bytes() const { return evicted_.load(std::memory_order_relaxed); }

 private:
  // Memory is scarce above this usage.
  std::size_t scarce_threshold_bytes() const { return limit_bytes() / 8 * 7; }
  void RecordCharge(std::size_t bytes);
  void RequestEviction();

  const std::shared_ptr<MemoryQuota> quota_;
  Task on_pressure_;
  std::atomic<std::uint64_t> age_ = 0;
  // The size of the largest write that was rejected since the last eviction ended.
  std::atomic<std::size_t> largest_rejected_ = 0;
  std::atomic<bool> evicting_ = false;
  std::atomic<bool> scarce_ = false;
  std::atomic<std::uint64_t> rejected_ = 0;
  std::atomic<std::uint64_t> write_delays_ = 0;
  std::atomic<std::uint64_t> evicted_ = 0;
};

}  // namespace rutile::store
