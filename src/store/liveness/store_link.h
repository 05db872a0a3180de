#pragma once

#include <cstdint>

#include "base/mutex.h"
#include "base/time.h"

namespace rutile::store {

// How this store stands with another one. NodeBeat writes it; replicas and readers look at it from
// any thread. docs/design/leases.md explains support.
class NodeLink {
 public:
  struct State {
    bool live = false;
    std::uint64_t died_at = 0;  // NodeBeat::changes() when it last died.

    std::uint64_t given = 0;  // The epoch in which this store supports it; zero: it does not.
    Instant owed_until = {};  // So long the epochs that have ended still bind this store.

    std::uint64_t received = 0;  // The epoch in which it supports this store; zero: it does not.
    Instant confirmed = {};      // When the newest beat left that it has echoed in that epoch.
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
