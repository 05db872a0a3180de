#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "base/task.h"
#include "base/time.h"
#include "env/env.h"

namespace rutile::posix {

// An executor with its own thread, which takes all queued tasks as one batch. Posting to a thread
// that is awake needs no system call; the main cost of a thread switch is waking a sleeping thread.
class ThreadExecutor final : public Executor {
 public:
  // `name` is the thread's name in the operating system, and is truncated to 15 characters. A
  // `nice` value from 1 to 19 lowers the thread's priority when the CPUs are busy.
  explicit ThreadExecutor(const std::string& name, int nice = 0);
  // Calls Shutdown().
  ~ThreadExecutor() override;

  void Post(Task task) override;
  void Dispatch(Task task) override;
  void PostAfter(Duration delay, Task task) override;

  // Waits for the running task, even if a caller of Dispatch() runs it, and destroys all remaining
  // and future tasks without running them. The executor's own thread must not call it. Idempotent.
  void Shutdown();

 private:
  class Loop;
  const std::shared_ptr<Loop> loop_;  // A HandoffBatch may share it.
};

}  // namespace rutile::posix
