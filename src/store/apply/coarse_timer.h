#pragma once

#include <algorithm>
#include <deque>

#include "base/mutex.h"
#include "base/task.h"
#include "base/time.h"
#include "env/env.h"

namespace rutile::store {

// Runs tasks on an executor after a fixed delay, and wakes the executor once for many of them.
//
// Executor::PostAfter() wakes its thread for every task. This class keeps one timer for the oldest
// task, and runs all those with it that would be due within a quarter of the delay, or 12 ms if
// that is less. A longer burst of tasks would delay the executor's other work.
//
// Thread-safe.
class CoarseTimer {
 public:
  // `executor` must be shut down before the timer is destroyed.
  CoarseTimer(const Clock& clock, Executor& executor, Duration delay)
      : clock_(clock),
        executor_(executor),
        delay_(delay),
        slack_(std::min(delay / 4, Milliseconds(12))) {}

  Duration delay() const { return delay_; }
  // Runs `task` after at least three quarters of the delay. Tasks run in the order of the calls.
  void Post(Task task);

 private:
  struct Waiting {
    Instant due = {};
    Task task = {};
  };

  void Fire();

  const Clock& clock_;
  Executor& executor_;
  const Duration delay_;
  const Duration slack_;

  Mutex mutex_;
  // A call of Fire() is scheduled if and only if this is not empty.
  std::deque<Waiting> waiting_ GUARDED_BY(mutex_);
};

}  // namespace rutile::store
