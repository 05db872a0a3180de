#include "store/disk/stall_detector.h"

#include <atomic>
#include <memory>
#include <utility>

namespace rutile::store {

void StallDetector::WatchLog(std::function<Duration()> log_wait, Duration limit) {
  // A busy log always has a write waiting, but not the same one for long.
  auto is_still_blocked = [log_wait = std::move(log_wait)](Duration blocked_for) {
    return log_wait() >= blocked_for + kCheckInterval;
  };
  watched_.push_back({.activity = "writing the Raft log",
                      .limit = limit,
                      .is_still_blocked = std::move(is_still_blocked)});
}

void StallDetector::WatchExecutor(std::string activity, Executor& executor, Duration limit) {
  auto is_still_blocked = [&executor, pending = std::make_shared<std::atomic<bool>>()](Duration) {
    if (pending->exchange(true)) return true;
    executor.Post([pending] { pending->store(false); });
    return false;
  };
  watched_.push_back({.activity = std::move(activity),
                      .limit = limit,
                      .is_still_blocked = std::move(is_still_blocked)});
}

void StallDetector::Check() {
  if (is_stalled()) stalled_for_ += kCheckInterval;
  unblocked_for_ += kCheckInterval;
  for (Watched& watched : watched_) {
    const bool is_blocked = watched.is_still_blocked(watched.blocked_for);
    watched.blocked_for = is_blocked ? watched.blocked_for + kCheckInterval : Duration();
    if (watched.blocked_for < watched.limit) continue;
    unblocked_for_ = {};
    if (!is_stalled()) activity_ = watched.activity;
  }
  if (is_stalled() && unblocked_for_ >= kRecoveryTime) Reset();
}

void StallDetector::Reset() {
  for (Watched& watched : watched_) watched.blocked_for = {};
  activity_.clear();
  stalled_for_ = {};
  unblocked_for_ = {};
}

}  // namespace rutile::store
