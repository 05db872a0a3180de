#include "placement/etcd/watchers.h"

#include <utility>

namespace rutile::placement {

void ValueWatchers::Add(std::weak_ptr<ValueWatcher> watcher) {
  MutexLock lock(mutex_);
  watchers_.push_back(std::move(watcher));
}

std::vector<std::shared_ptr<ValueWatcher>> ValueWatchers::Living() {
  std::vector<std::shared_ptr<ValueWatcher>> living;
  MutexLock lock(mutex_);
  std::erase_if(watchers_, [&](const std::weak_ptr<ValueWatcher>& weak) {
    std::shared_ptr<ValueWatcher> watcher = weak.lock();
    const bool gone = watcher == nullptr;
    if (!gone) living.push_back(std::move(watcher));
    return gone;
  });
  return living;
}

void ValueWatchers::Wake() {
  {
    MutexLock lock(mutex_);
    if (watchers_.empty() || std::exchange(waking_, true)) return;
  }
  executor_.Post([this] {
    {
      MutexLock lock(mutex_);
      waking_ = false;
    }
    for (const std::shared_ptr<ValueWatcher>& watcher : Living()) watcher->OnValues();
  });
}

void ValueWatchers::Tick(Instant now, bool has_leader) {
  Wake();
  if (has_leader || leaderless_since_ == Instant()) leaderless_since_ = now;
  if (now - leaderless_since_ < kLeaderlessTimeout) return;
  leaderless_since_ = now;
  TellLeaderLost();
}

void ValueWatchers::TellLeaderLost() {
  executor_.Post([this] {
    for (const std::shared_ptr<ValueWatcher>& watcher : Living()) watcher->OnLeaderLost();
  });
}

}  // namespace rutile::placement
