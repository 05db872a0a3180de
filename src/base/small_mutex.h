#pragma once

#include <atomic>
#include <cstdint>

#include "base/mutex.h"

namespace rutile {

// A mutex of 4 bytes instead of 40, for objects that exist once per replica. It is the third mutex
// of Drepper's "Futexes are tricky". Unlike with Mutex, the thread sanitizer does not check the
// lock order, so its holder may acquire only locks that are innermost themselves.
class RUTILE_ATTRIBUTE(capability("mutex")) SmallMutex {
 public:
  void Lock() RUTILE_ATTRIBUTE(acquire_capability()) {
    std::uint32_t expected = kFree;
    if (state_.compare_exchange_strong(expected, kHeld)) return;
    while (state_.exchange(kContended) != kFree) state_.wait(kContended);
  }
  void Unlock() RUTILE_ATTRIBUTE(release_capability()) {
    if (state_.exchange(kFree) == kContended) state_.notify_one();
  }

 private:
  static constexpr std::uint32_t kFree = 0;
  static constexpr std::uint32_t kHeld = 1;
  static constexpr std::uint32_t kContended = 2;  // It is held, and other threads may be waiting.

  std::atomic<std::uint32_t> state_ = kFree;
};

// Holds a SmallMutex for the duration of a scope.
class RUTILE_ATTRIBUTE(scoped_lockable) SmallMutexLock {
 public:
  explicit SmallMutexLock(SmallMutex& mutex) RUTILE_ATTRIBUTE(acquire_capability(mutex))
      : mutex_(mutex) {
    mutex_.Lock();
  }
  ~SmallMutexLock() RUTILE_ATTRIBUTE(release_capability()) { mutex_.Unlock(); }
  SmallMutexLock(const SmallMutexLock&) = delete;
  SmallMutexLock& operator=(const SmallMutexLock&) = delete;

 private:
  SmallMutex& mutex_;
};

}  // namespace rutile
