#pragma once

#include <atomic>
#include <utility>
#include <vector>

#include "base/mutex.h"
#include "base/task.h"

namespace rutile::kv {

// Lets writes wait for a moment. Safe from any thread; costs one load while nobody holds.
class WriteHold {
 public:
  void Begin() { ++holders_; }
  // Once for each Begin(). The last one runs what has waited, in its order.
  void End() {
    std::vector<Task> due;
    {
      MutexLock lock(mutex_);
      if (--holders_ == 0) due.swap(waiting_);
    }
    for (Task& task : due) task();
  }

  template <class Write>
  void Pass(Write write) {
    if (holders_ > 0) {
      MutexLock lock(mutex_);
      if (holders_ > 0) return waiting_.push_back(Task(std::move(write)));
    }
    write();
  }

 private:
  std::atomic<int> holders_ = 0;
  Mutex mutex_;
  std::vector<Task> waiting_ GUARDED_BY(mutex_);
};

}  // namespace rutile::kv
