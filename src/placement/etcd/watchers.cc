#include "placement/etcd/watchers.h"

#include <utility>

namespace rutile::placement {

void EtcdWatchers::Add(std::weak_ptr<EtcdWatcher> watcher) {
  MutexLock lock(mutex_);
  watchers_.push_back(std::move(watcher));
}

std::vector<std::shared_ptr<EtcdWatcher>> EtcdWatchers::LiveWatchers() {
  std::vector<std::shared_ptr<EtcdWatcher>> live;
  MutexLock lock(mutex_);
  std::erase_if(watchers_, [&](const std::weak_ptr<EtcdWatcher>& weak) {
    std::shared_ptr<EtcdWatcher> watcher = weak.lock();
    const bool is_expired = watcher == nullptr;
    if (!is_expired) live.push_back(std::move(watcher));
    return is_expired;
  });
  return live;
}

void EtcdWatchers::Wake() {
  {
    MutexLock lock(mutex_);
    if (watchers_.empty() || std::exchange(is_wake_pending_, true)) return;
  }
  executor_.Post([this] {
    {
      MutexLock lock(mutex_);
      is_wake_pending_ = false;
    }
    for (const std::shared_ptr<EtcdWatcher>& watcher : LiveWatchers()) watcher->OnChange();
  });
}

void EtcdWatchers::Tick(Instant now, bool has_leader) {
  Wake();
  if (has_leader || leaderless_since_ == Instant()) leaderless_since_ = now;
  if (now - leaderless_since_ < kLeaderlessTimeout) return;
  leaderless_since_ = now;
  NotifyLeaderLost();
}

void EtcdWatchers::NotifyLeaderLost() {
  executor_.Post([this] {
    for (const std::shared_ptr<EtcdWatcher>& watcher : LiveWatchers()) watcher->OnLeaderLost();
  });
}

}  // namespace rutile::placement
