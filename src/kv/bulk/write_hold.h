#pragma once

#include <atomic>
#include <utility>
#include <vector>

#include "base/mutex.h"
#include "base/task.h"

namespace rutile::kv {

// Briefly holds back raw writes while a backup takes its snapshot (see RawSnapshots).
//
// Thread-safe. While there is no hold, a write costs one atomic load.
class WriteHold {
 public:
  // Starts a hold. Holds may overlap.
  void Begin() { ++holders_; }
  // Ends one hold. Ending the last one runs the deferred writes in arrival order.
  void End() {
    std::vector<Task> due;
    {
      MutexLock lock(mutex_);
      if (--holders_ == 0) due.swap(waiting_);
    }
    for (Task& task : due) task();
  }

  // Runs `write` immediately, or defers it until no hold remains.
  template <class Write>
  void RunOrDefer(Write write) {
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
