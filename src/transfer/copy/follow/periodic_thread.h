#pragma once

#include <condition_variable>
#include <functional>
#include <mutex>
#include <stop_token>
#include <thread>
#include <utility>

#include "base/time.h"

namespace rutile::copy {

// Calls `task` on a thread of its own after each `interval`. The destructor waits for a running
// call.
inline std::jthread StartPeriodicThread(Duration interval, std::function<void()> task) {
  return std::jthread([interval, task = std::move(task)](const std::stop_token& stop) {
    std::mutex mutex;
    std::condition_variable_any stopped;
    std::unique_lock lock(mutex);
    while (!stopped.wait_for(lock, stop, interval, [&] { return stop.stop_requested(); })) task();
  });
}

}  // namespace rutile::copy
