#pragma once

#include <utility>

#include "base/task.h"
#include "env/env.h"

namespace rutile::rpc {

// Delays responses until the first elections after a node's start have ended.
//
// Health checks pass about a second before that, and a client that a script then starts may not
// survive an answer without a leader. Later calls never wait, because this node may be cut off from
// a leader that other members know.
//
// Thread-safe and copyable. The clock and the timers outlive all copies.
class StartupWait {
 public:
  // Nothing waits if `timers` is null.
  StartupWait(const Clock& clock, TaskPool* timers)
      : clock_(&clock), timers_(timers), deadline_(clock.Now() + kPeriod) {}

  // Runs `then` once `has_leader()` holds or the period is over, on this thread or a timer's.
  template <class Predicate, class Then>
  void Until(const Predicate& has_leader, Then then) const {
    if (timers_ == nullptr || clock_->Now() >= deadline_ || has_leader()) return then();
    timers_->PostAfter(kPollInterval, [self = *this, has_leader, then = std::move(then)]() mutable {
      self.Until(has_leader, std::move(then));
    });
  }

 private:
  static constexpr Duration kPeriod = Seconds(5);
  static constexpr Duration kPollInterval = Milliseconds(20);

  const Clock* clock_;
  TaskPool* timers_;
  Instant deadline_;
};

}  // namespace rutile::rpc
