#pragma once

#include <condition_variable>
#include <cstddef>
#include <deque>
#include <mutex>
#include <thread>
#include <vector>

#include "base/task.h"

namespace rutile::rpc {

// Runs tasks on threads that it starts when all others are busy, and bounds how many tasks wait.
//
// Thread-safe.
class WorkerPool {
 public:
  // `name` is what the operating system shows for the threads. `max_tasks` counts both the tasks
  // that wait and those that run.
  WorkerPool(const char* name, std::size_t max_threads, std::size_t max_tasks)
      : name_(name), max_threads_(max_threads), max_tasks_(max_tasks) {}
  ~WorkerPool() { Shutdown(); }
  WorkerPool(const WorkerPool&) = delete;
  WorkerPool& operator=(const WorkerPool&) = delete;

  // Returns false, and drops the task, if the pool is full or shut down.
  bool TrySubmit(Task task);
  // Drops the tasks that wait, and waits for those that run. Idempotent. Not from a task.
  void Shutdown();

 private:
  void Run();

  const char* const name_;
  const std::size_t max_threads_;
  const std::size_t max_tasks_;
  // Guards all following fields.
  std::mutex mutex_;
  std::condition_variable changed_;
  std::deque<Task> waiting_;
  std::size_t running_ = 0;
  bool stopping_ = false;
  std::vector<std::thread> threads_;
};

}  // namespace rutile::rpc
