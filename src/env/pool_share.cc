#include "env/pool_share.h"

#include <utility>

namespace rutile {

void PoolShare::Post(Task task) {
  {
    const MutexLock lock(mutex_);
    waiting_.push_back(std::move(task));
    if (waiting_.size() > 1) return;
  }
  PostTurn();
}

void PoolShare::PostAfter(Duration delay, Task task) {
  pool_.PostAfter(delay, [this, task = std::move(task)]() mutable { Post(std::move(task)); });
}

void PoolShare::PostTurn() {
  pool_.Post([this] { RunTurn(); });
}

void PoolShare::RunTurn() {
  Task task;
  bool has_more = false;
  {
    const MutexLock lock(mutex_);
    task = std::move(waiting_.front());
    waiting_.pop_front();
    has_more = !waiting_.empty();
  }
  if (has_more) PostTurn();
  task();
}

}  // namespace rutile
