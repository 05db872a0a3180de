#pragma once

#include "base/ids.h"
#include "store/peer_message.h"

namespace rutile::store {

// Receives a store's events. Unlike the single StoreObserver, any number of watchers can be added
// with Store::Watch(). They are called on the same threads as the observer.
class StoreWatcher {
 public:
  virtual ~StoreWatcher() = default;
  // A replica's leader, term, range or members have changed, or it has stopped.
  virtual void OnRegionChanged(RegionId region) = 0;
  // A datagram has arrived. Every watcher gets the datagrams of all channels.
  virtual void OnDatagram(StoreId /*from*/, const Datagram& /*datagram*/) {}
};

}  // namespace rutile::store
