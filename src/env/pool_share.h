#pragma once

#include <deque>

#include "base/mutex.h"
#include "base/task.h"
#include "base/time.h"
#include "env/env.h"

namespace rutile {

// Runs tasks in another pool, but takes only one place in that pool's queue. So the pool's other
// users alternate with it, however many tasks wait here, and it can still use all of the threads.
//
// Thread-safe. Shut the pool down before destroying this object; that destroys the waiting tasks.
class PoolShare final : public TaskPool {
 public:
  explicit PoolShare(TaskPool& pool) : pool_(pool) {}

  void Post(Task task) override;
  void PostAfter(Duration delay, Task task) override;

 private:
  void PostTurn();
  void RunTurn();

  TaskPool& pool_;
  Mutex mutex_;
  // Invariant: the pool has one turn that has not started exactly if this is not empty.
  std::deque<Task> waiting_ GUARDED_BY(mutex_);
};

}  // namespace rutile
