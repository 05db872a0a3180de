#include "store/watcher_list.h"

#include <utility>

namespace rutile::store {

void WatcherList::Add(std::weak_ptr<StoreWatcher> watcher) {
  MutexLock lock(mutex_);
  watchers_.push_back(std::move(watcher));
}

void WatcherList::NotifyRegionChanged(RegionId region) const {
  for (const auto& watcher : LiveWatchers()) watcher->OnRegionChanged(region);
}

void WatcherList::NotifyDatagram(StoreId from, const Datagram& datagram) const {
  for (const auto& watcher : LiveWatchers()) watcher->OnDatagram(from, datagram);
}

std::vector<std::shared_ptr<StoreWatcher>> WatcherList::LiveWatchers() const {
  std::vector<std::shared_ptr<StoreWatcher>> alive;
  MutexLock lock(mutex_);
  for (const std::weak_ptr<StoreWatcher>& weak : watchers_) {
    if (auto watcher = weak.lock()) alive.push_back(std::move(watcher));
  }
  return alive;
}

}  // namespace rutile::store
