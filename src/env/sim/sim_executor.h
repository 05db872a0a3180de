#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "base/task.h"
#include "base/time.h"
#include "env/env.h"
#include "env/sim/sim_clock.h"
#include "env/sim/world.h"

namespace rutile::sim {

// A simulated thread: a task queue that runs on the world's single thread. Each task is one event,
// so tasks of different executors can interleave at every task boundary. While a task consumes time
// (World::ConsumeTime), its executor is busy and the others keep running.
//
// Not thread-safe: it is used on the thread that runs the world.
class SimExecutor final : public Executor {
 public:
  struct Options {
    // The range of the scheduling delay between a task becoming runnable and starting. It is drawn
    // separately for each task.
    Duration min_dispatch = {};
    Duration max_dispatch = Microseconds(20);
  };

  // `clock` measures the delays of timers.
  SimExecutor(World& world, const SimClock& clock, std::string name);
  SimExecutor(World& world, const SimClock& clock, std::string name, const Options& options);
  // Calls Shutdown().
  ~SimExecutor() override;
  SimExecutor(const SimExecutor&) = delete;
  SimExecutor& operator=(const SimExecutor&) = delete;

  void Post(Task task) override;
  void PostAfter(Duration delay, Task task) override;

  // Stops running tasks, as a scheduler, a debugger or a slow page fault would. Tasks and timers
  // queue up and run after Resume(). A running task is not affected.
  void Pause();
  void Resume();
  // Delays the start of every later task by `per_task`.
  void SetTaskDelay(Duration per_task);
  // Makes every later task a strict ServingRound.
  SimExecutor& MarkServing();
  // Destroys all queued and future tasks without running them. Idempotent.
  void Shutdown();

  const std::string& name() const;
  std::size_t queued() const;

 private:
  struct State;
  // Scheduled events share the state, because they may run after the executor is destroyed.
  std::shared_ptr<State> state_;
};

}  // namespace rutile::sim
