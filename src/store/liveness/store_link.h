#pragma once

#include <cstdint>

#include "base/mutex.h"
#include "base/time.h"

namespace rutile::store {

// The liveness and support state between this store and one remote store. docs/internals/leases.md
// explains support.
//
// Thread-safe: StoreLiveness writes it, and replicas and readers read it from any thread.
class StoreLink {
 public:
  struct State {
    bool live = false;
    // The value of StoreLiveness::changes() when the remote store last went down.
    std::uint64_t down_at_change = 0;

    // The epoch in which this store supports the remote store, or zero if it does not.
    std::uint64_t given_epoch = 0;
    // Support epochs that have ended still bind this store until this time.
    Instant bound_until = {};

    // The epoch in which the remote store supports this store, or zero if it does not.
    std::uint64_t received_epoch = 0;
    // When this store sent the newest heartbeat that the remote store has echoed in that epoch.
    Instant confirmed_at = {};
  };

  State Get() const {
    MutexLock lock(mutex_);
    return state_;
  }
  void Set(const State& state) {
    MutexLock lock(mutex_);
    state_ = state;
  }

 private:
  mutable Mutex mutex_;
  State state_ GUARDED_BY(mutex_);
};

}  // namespace rutile::store
