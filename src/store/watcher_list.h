#pragma once

#include <memory>
#include <vector>

#include "base/ids.h"
#include "base/mutex.h"
#include "store/peer_message.h"
#include "store/store_watcher.h"

namespace rutile::store {

// Notifies a store's watchers, in the order in which they were added.
//
// The list holds watchers weakly, so a watcher unsubscribes by being destroyed.
//
// Thread-safe. Watchers are called on the notifying thread with no lock held.
class WatcherList {
 public:
  void Add(std::weak_ptr<StoreWatcher> watcher);
  void NotifyRegionChanged(RegionId region) const;
  void NotifyDatagram(StoreId from, const Datagram& datagram) const;

 private:
  std::vector<std::shared_ptr<StoreWatcher>> LiveWatchers() const;

  mutable Mutex mutex_;
  std::vector<std::weak_ptr<StoreWatcher>> watchers_ GUARDED_BY(mutex_);
};

}  // namespace rutile::store
