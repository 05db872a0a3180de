#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <functional>
#include <mutex>
#include <thread>
#include <utility>

namespace rutile::engine {

// A thread for maintenance work that sleeps between its steps. The destructor asks it to stop and
// waits for it, so declare it after the members that its work uses.
//
// Calls of Start() must not overlap. The other methods are for the thread itself.
class StoppableThread {
 public:
  StoppableThread() = default;
  ~StoppableThread() {
    {
      const std::lock_guard lock(mutex_);
      is_stopping_ = true;
    }
    stop_requested_.notify_all();
    if (thread_.joinable()) thread_.join();
  }
  StoppableThread(const StoppableThread&) = delete;
  StoppableThread& operator=(const StoppableThread&) = delete;

  // Does nothing if the thread has been started before.
  void Start(std::function<void()> work) {
    if (!thread_.joinable()) thread_ = std::thread(std::move(work));
  }

  bool is_stopping() const { return is_stopping_; }
  // Sleeps for `time`. Returns false if the thread should stop.
  bool WaitUnlessStopped(std::chrono::nanoseconds time) {
    std::unique_lock lock(mutex_);
    return !stop_requested_.wait_for(lock, time, [this] { return is_stopping(); });
  }

 private:
  std::atomic<bool> is_stopping_ = false;
  std::mutex mutex_;
  std::condition_variable stop_requested_;
  std::thread thread_;
};

}  // namespace rutile::engine
