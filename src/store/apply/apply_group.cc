#include "store/apply/apply_group.h"

#include <cstddef>
#include <utility>

#include "base/diagnostics/probe.h"
#include "env/handoff_batch.h"

namespace rutile::store {
namespace {

// A larger batch would save nothing, and would delay the clients of its first region.
constexpr std::size_t kMaxSharedBatchBytes = std::size_t{256} << 10;
constexpr Duration kFlushDelay = Seconds(20);

}  // namespace

void ApplyGroup::Post(Task task) {
  {
    MutexLock lock(mutex_);
    tasks_.push_back(std::move(task));
    if (tasks_.size() > 1) return;
  }
  executor_.Post([this] { Run(); });
}

void ApplyGroup::AddToBatch(engine::WriteBatch changes, WriteCallback on_written) {
  changes_.Append(std::move(changes));
  callbacks_.push_back(std::move(on_written));
}

void ApplyGroup::ScheduleFlush() {
  if (std::exchange(is_flush_scheduled_, true)) return;
  executor_.PostAfter(kFlushDelay, [this] {
    is_flush_scheduled_ = false;
    engine_.StartFlush();
  });
}

void ApplyGroup::Run() {
  std::vector<Task> tasks;
  {
    MutexLock lock(mutex_);
    tasks.swap(tasks_);
  }
  for (Task& task : tasks) {
    task();
    if (changes_.size_bytes() >= kMaxSharedBatchBytes) Write();
  }
  Write();
}

void ApplyGroup::Write() {
  if (callbacks_.empty()) return;
  RUTILE_SOMETIMES(callbacks_.size() > 1, "store: several regions share one engine write");
  const Status status = engine_.Write(changes_);
  changes_.Clear();
  const HandoffBatch handoffs;
  for (WriteCallback& on_written : callbacks_) on_written(status);
  callbacks_.clear();
}

}  // namespace rutile::store
