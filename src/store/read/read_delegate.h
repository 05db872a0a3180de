#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <utility>

#include "base/ids.h"
#include "base/small_mutex.h"
#include "base/time.h"
#include "store/liveness/lease_promise.h"
#include "store/region/region.h"

namespace rutile::store {

// The state that a replica publishes so that other threads can serve reads and route requests
// without involving its executor. Readers get a copy.
struct LeaseState {
  std::shared_ptr<const Region> region = {};
  PeerId self = {};
  Term term = {};
  bool is_leader = false;
  PeerId leader = {};  // Zero if the leader is unknown.
  // Until this time, reads need no ReadIndex round. It is unset if the replica is not the leader,
  // or has not yet applied an entry of its term.
  std::optional<Instant> lease_until = {};
  // Changes with the term, and when a snapshot begins to replace the data. A read that was
  // confirmed in an earlier generation than its engine snapshot must be confirmed again.
  std::uint64_t generation = 0;
  // The engine holds the region's data as of one log index. This is false while a snapshot is being
  // installed, and after the replica has stopped.
  bool has_consistent_data = false;
  bool is_retired = false;  // The replica has left its group.
  Index applied = {};
  bool has_unapplied_entries = false;  // They need not be committed.
};

// Publishes a replica's LeaseState to other threads, so that they can serve lease reads.
//
// A lease read takes three steps in this order: it calls ready_term(), takes an engine snapshot,
// and calls Get(). It may proceed if ready_term() was nonzero and equals the state's term, and the
// lease still holds after the snapshot was taken. The snapshot then contains every write that was
// acknowledged or visible to any client before the first step. No other peer can have led since
// then, and everything that this leader acknowledged, or let a follower serve, was already in the
// engine. The replica disables lease reads before it sends a message that lets another peer lead.
//
// Thread-safe. Only the replica's executor calls Publish().
class ReadDelegate {
 public:
  explicit ReadDelegate(LeaseState initial) : state_(std::move(initial)) {}

  // `ready` says that the leader's engine holds everything that a reader on any replica may have
  // seen. If the state has a lease, a non-null `lease_quorum` extends it.
  void Publish(const std::shared_ptr<const Region>& region, const LeaseState& state, bool ready,
               const std::shared_ptr<const LeaseQuorum>& lease_quorum) {
    const std::uint64_t term = ready && state.lease_until ? state.term.value() : 0;
    // The ready term is cleared before the state changes and set after it. So a reader that sees a
    // nonzero term finds a state at least as new as the one published with that term.
    if (term == 0) ready_term_.store(0, std::memory_order_release);
    {
      SmallMutexLock lock(mutex_);
      // The shared pointers are copied only when they change, because copying them costs more than
      // all the rest.
      std::shared_ptr<const Region> kept = std::move(state_.region);
      if (kept != region) kept = region;
      if (lease_quorum_ != lease_quorum) {
        lease_quorum_ = lease_quorum;
        quorum_lease_ = {};
      }
      state_ = state;
      state_.region = std::move(kept);
    }
    if (term != 0) ready_term_.store(term, std::memory_order_release);
  }
  // Returns the term in which lease reads are enabled, or zero if they are disabled.
  Term ready_term() const { return Term(ready_term_.load(std::memory_order_acquire)); }
  // The lease in the result may end sooner than it could, if it still holds at `needed_at`.
  LeaseState Get(Instant needed_at = Instant::max()) const {
    SmallMutexLock lock(mutex_);
    LeaseState state = state_;
    if (state.lease_until && lease_quorum_ != nullptr) {
      if (quorum_lease_ <= needed_at) quorum_lease_ = lease_quorum_->LeaseUntil();
      state.lease_until = std::max(*state.lease_until, quorum_lease_);
    }
    return state;
  }

 private:
  std::atomic<std::uint64_t> ready_term_ = 0;
  mutable SmallMutex mutex_;
  LeaseState state_ GUARDED_BY(mutex_);
  std::shared_ptr<const LeaseQuorum> lease_quorum_ GUARDED_BY(mutex_);
  // The last result of `lease_quorum_`. It stays safe, because a confirmed promise binds the
  // follower however its epoch ends.
  mutable Instant quorum_lease_ GUARDED_BY(mutex_) = {};
};

}  // namespace rutile::store
