#include "store/apply/apply_backlog.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace rutile::store {

bool ApplyBacklog::Push(ApplyWork&& work) {
  SmallMutexLock lock(mutex_);
  waiting_.push_back(std::move(work));
  return !std::exchange(is_scheduled_, true);
}

ApplyBacklog::Action ApplyBacklog::PushDelayed(ApplyWork&& work) {
  SmallMutexLock lock(mutex_);
  delayed_entries_ += work.slice.entries.size();
  delayed_bytes_ += work.slice.size_bytes();
  waiting_.push_back(std::move(work));
  if (is_scheduled_) return Action::kNone;
  if (delayed_entries_ >= kMaxDelayedEntries || delayed_bytes_ >= kMaxDelayedBytes) {
    is_scheduled_ = true;
    return Action::kSchedule;
  }
  return std::exchange(has_timer_, true) ? Action::kNone : Action::kStartTimer;
}

bool ApplyBacklog::OnTimer() {
  {
    SmallMutexLock lock(mutex_);
    has_timer_ = false;
  }
  return TryScheduleIfReady();
}

bool ApplyBacklog::AllowInstall() {
  SmallMutexLock lock(mutex_);
  ++installs_allowed_;
  return !std::exchange(is_scheduled_, true);
}

void ApplyBacklog::PushAllowedInstall(ApplyWork&& work) {
  SmallMutexLock lock(mutex_);
  waiting_.push_back(std::move(work));
  ++installs_allowed_;
}

bool ApplyBacklog::TrySchedule() {
  SmallMutexLock lock(mutex_);
  return !std::exchange(is_scheduled_, true);
}

bool ApplyBacklog::TryScheduleIfReady() {
  SmallMutexLock lock(mutex_);
  const bool is_ready = !waiting_.empty() && (!waiting_.front().install || installs_allowed_ > 0);
  return is_ready && !std::exchange(is_scheduled_, true);
}

std::vector<ApplyWork> ApplyBacklog::Take() {
  SmallMutexLock lock(mutex_);
  is_scheduled_ = false;
  delayed_entries_ = delayed_bytes_ = 0;
  auto end = std::ranges::find_if(
      waiting_, [](const ApplyWork& work) { return work.install || work.is_merge; });
  if (end == waiting_.end()) return std::exchange(waiting_, {});
  if (end == waiting_.begin() && (end->is_merge || installs_allowed_ > 0)) {
    if (end->install) --installs_allowed_;
    ++end;
  }
  std::vector<ApplyWork> works(std::make_move_iterator(waiting_.begin()),
                               std::make_move_iterator(end));
  waiting_.erase(waiting_.begin(), end);
  return works;
}

void ApplyBacklog::BeginTask() {
  SmallMutexLock lock(mutex_);
  is_scheduled_ = false;
}

}  // namespace rutile::store
