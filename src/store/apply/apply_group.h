#pragma once

#include <vector>

#include "base/mutex.h"
#include "base/status.h"
#include "base/task.h"
#include "engine/kv_engine.h"
#include "env/env.h"

namespace rutile::store {

// Runs the tasks of all apply queues on one executor, and combines their changes into one engine
// write. With many regions, each has only an entry or two to apply, and the fixed cost of a write
// would dominate.
//
// Post() is thread-safe. The other methods must be called on the executor.
class ApplyGroup {
 public:
  using WriteCallback = UniqueFunction<void(const Status&)>;

  // `executor` must be shut down before the group is destroyed.
  ApplyGroup(engine::KvEngine& engine, Executor& executor) : engine_(engine), executor_(executor) {}

  // Runs `task` on the executor. All changes that were added before this call are written before it
  // runs.
  void Post(Task task);
  // Adds `changes` to the shared batch. It must be the last thing that a task does. `on_written`
  // runs on the executor after the write.
  void AddToBatch(engine::WriteBatch changes, WriteCallback on_written);
  // Schedules an engine flush. A task calls this when it deletes data: deletions free disk space
  // only once they are in SSTs, and an idle engine would keep them in its memtables forever.
  void ScheduleFlush();

 private:
  void Run();
  void Write();

  engine::KvEngine& engine_;
  Executor& executor_;
  // The shared batch, and the callbacks that wait for it. These and the flag are used only on the
  // executor.
  engine::WriteBatch changes_;
  std::vector<WriteCallback> callbacks_;
  bool is_flush_scheduled_ = false;

  Mutex mutex_;
  std::vector<Task> tasks_ GUARDED_BY(mutex_);
};

}  // namespace rutile::store
