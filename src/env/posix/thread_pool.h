#pragma once

#include <atomic>
#include <condition_variable>
#include <cstddef>
#include <deque>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "base/task.h"
#include "base/time.h"
#include "env/env.h"

namespace rutile::posix {

// A TaskPool for tasks that both compute and read from a disk.
//
// It starts a task only while fewer than `cpus` others are computing, so the order of its queue
// decides who gets the CPUs. A task that is in a DiskWait does not count. The pool then starts
// another, on a new thread if necessary, so its size follows the disk's latency.
//
// Thread-safe.
class ThreadPool final : public TaskPool {
 public:
  struct Options {
    std::size_t cpus = 1;
    std::size_t disk_waits = 0;  // The pool has at most this many threads more than `cpus`.
    int nice = 0;                // See ThreadExecutor.
  };

  // The threads are called `name`, `name`-1 and so on. `timers` holds the delayed tasks until they
  // are due, and must be shut down before the pool is destroyed.
  ThreadPool(std::string name, const Options& options, Executor& timers);
  // Calls Shutdown().
  ~ThreadPool() override;

  void Post(Task task) override;
  void PostAfter(Duration delay, Task task) override;
  // Returns how many tasks are computing or queued. It takes no lock.
  std::size_t load() const { return load_.load(std::memory_order_relaxed); }

  // Waits for the running tasks, and destroys all remaining and future tasks without running them.
  // The pool's own threads must not call it. Idempotent.
  void Shutdown();

 private:
  class Policy;
  using Lock = std::unique_lock<std::mutex>;

  void Run();
  void BeginWait();
  void EndWait();
  // These three require the mutex.
  void StartThread();
  void PublishLoad() { load_.store(computing_ + ready_.size(), std::memory_order_relaxed); }
  // Wakes an idle thread if it could start a task, and releases the mutex.
  void WakeAndUnlock(Lock& lock);

  const std::string name_;
  const Options options_;
  Executor& timers_;
  std::atomic<std::size_t> load_ = 0;

  std::mutex mutex_;  // It guards the fields below.
  std::condition_variable wake_;
  std::deque<Task> ready_;
  std::vector<std::thread> threads_;
  std::size_t computing_ = 0;
  std::size_t waiting_ = 0;  // The tasks that wait for the disk.
  std::size_t idle_ = 0;     // The threads that sleep, and have not been woken.
  std::size_t wakeups_ = 0;  // The threads that have been woken, and do not run yet.
  bool is_stopping_ = false;
};

}  // namespace rutile::posix
