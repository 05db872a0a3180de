#pragma once

#include <vector>

#include "base/mutex.h"
#include "base/status.h"
#include "base/task.h"
#include "engine/kv_engine.h"
#include "env/env.h"

namespace rutile::store {

// Gives the apply queues of one executor their turns, and writes what they have changed in one
// batch of the engine. With many regions each has an entry or two, and a write costs more than they
// do.
class ApplyGroup {
 public:
  using Written = UniqueFunction<void(const Status&)>;

  // The executor is shut down before this is destroyed.
  ApplyGroup(engine::KvEngine& engine, Executor& executor) : engine_(engine), executor_(executor) {}

  // Any thread. All that was shared before the call is written before `turn` runs.
  void Post(Task turn);
  // As the last thing in a turn. `written` runs on the executor.
  void Share(engine::WriteBatch changes, Written written);
  // In a turn that deletes a range. Deletions free the disk only once they are in files, and an
  // idle engine would keep them in memory for ever.
  void FlushSoon();

 private:
  void Run();
  void Write();

  engine::KvEngine& engine_;
  Executor& executor_;
  engine::WriteBatch changes_;  // Only on the executor, as the next two.
  std::vector<Written> waiting_;
  bool will_flush_ = false;

  Mutex mutex_;
  std::vector<Task> turns_ GUARDED_BY(mutex_);
};

}  // namespace rutile::store
