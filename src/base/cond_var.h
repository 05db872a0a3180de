#pragma once

#include <condition_variable>

#include "base/mutex.h"

namespace rutile {

// A condition variable for Mutex. A simulation has one thread, so code may wait only for work that
// another thread has already begun, never for a task.
class CondVar {
 public:
  // Releases `mutex` while it waits. It may return without a notification.
  void Wait(Mutex& mutex) REQUIRES(mutex) {
    Lockable lockable{mutex};
    condition_.wait(lockable);
  }
  void NotifyAll() { condition_.notify_all(); }

 private:
  struct Lockable {
    void lock() RUTILE_ATTRIBUTE(no_thread_safety_analysis) { mutex.Lock(); }
    void unlock() RUTILE_ATTRIBUTE(no_thread_safety_analysis) { mutex.Unlock(); }
    Mutex& mutex;
  };

  std::condition_variable_any condition_;
};

}  // namespace rutile
