#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>

#include "base/ids.h"
#include "raft/raft.h"
#include "store/liveness/lease_promise.h"
#include "store/read/read_delegate.h"
#include "store/region/region.h"
#include "store/traffic.h"

namespace rutile::store {

// One replica's share of the store's log metrics. The values may be slightly stale.
struct ReplicaLogHint {
  std::size_t cached_bytes = 0;     // The payload bytes in the entry cache.
  std::uint64_t ahead_entries = 0;  // The entries that are applied but not yet durable here.
  bool poisoned = false;
  bool impaired = false;

  friend bool operator==(const ReplicaLogHint&, const ReplicaLogHint&) = default;
};

// The view of a replica that other threads may read without going through its executor.
//
// The replica derives it from the Raft core after every step. The lease state in the read delegate
// is exact, because lease reads depend on it, and this class decides when they are allowed. The
// other values are relaxed atomics.
//
// The mutators run on the replica's executor. The accessors are safe from any thread.
class PublishedState {
 public:
  // The inputs to the lease state besides the Raft core and the region.
  struct Conditions {
    std::uint64_t generation = 0;  // See LeaseState::generation.
    bool is_stopped = false;
    bool is_installing = false;       // The engine may hold a partial snapshot.
    bool is_splitting = false;        // A split is committed but not applied.
    bool has_follower_reads = false;  // Followers have been given a read index in this term.
  };

  PublishedState(const raft::Raft& raft, std::shared_ptr<const Region> region);

  // Must be called before sending any message that could let another peer lead. `quorum`, if not
  // null, extends the core's lease.
  void PublishLeaseState(const raft::Raft& raft, const std::shared_ptr<const Region>& region,
                         const Conditions& conditions,
                         const std::shared_ptr<const LeaseQuorum>& quorum);
  void PublishCommitted(const raft::LogTail& tail);
  void PublishLogSizes(const raft::LogTail& tail);  // See ReplicaLogHint.
  void MarkPoisoned() { poisoned_.store(true, std::memory_order_relaxed); }
  // Returns true, once, when a replica that started impaired has regained its lost entries.
  bool ClearImpaired(const raft::HardState& state);
  std::uint64_t* activity_period() { return &activity_period_; }  // See ActivityLog::RecordOnce().

  // --- Any thread.

  const ReadDelegate& read_delegate() const { return read_delegate_; }
  Index committed() const { return Index(committed_.load(std::memory_order_relaxed)); }
  ReplicaLogHint log_hint() const;
  std::atomic<std::uint64_t>& requests() { return requests_; }  // See Store::TakeRequests().
  TrafficCounter& traffic() { return traffic_; }                // See Store::TakeTraffic().

 private:
  std::atomic<std::size_t> cached_bytes_ = 0;
  std::atomic<std::uint64_t> ahead_entries_ = 0;
  std::atomic<std::uint64_t> committed_;
  std::atomic<bool> poisoned_ = false;
  std::atomic<bool> impaired_;  // It only changes from true to false. See raft::HardState.
  ReadDelegate read_delegate_;
  std::atomic<std::uint64_t> requests_ = 0;
  TrafficCounter traffic_;
  std::uint64_t activity_period_ = 0;
};

}  // namespace rutile::store
