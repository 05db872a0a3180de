#include "store/apply/coarse_timer.h"

#include <optional>
#include <utility>
#include <vector>

namespace rutile::store {

void CoarseTimer::Post(Task task) {
  const Instant due = clock_.Now() + delay_;
  {
    MutexLock lock(mutex_);
    waiting_.push_back({due, std::move(task)});
    if (waiting_.size() > 1) return;
  }
  executor_.PostAfter(delay_, [this] { Fire(); });
}

void CoarseTimer::Fire() {
  const Instant now = clock_.Now();
  std::vector<Task> tasks;
  std::optional<Instant> next;
  {
    MutexLock lock(mutex_);
    do {
      tasks.push_back(std::move(waiting_.front().task));
      waiting_.pop_front();
    } while (!waiting_.empty() && waiting_.front().due <= now + slack_);
    if (!waiting_.empty()) next = waiting_.front().due;
  }
  if (next) executor_.PostAfter(*next - now, [this] { Fire(); });
  for (Task& task : tasks) task();
}

}  // namespace rutile::store
