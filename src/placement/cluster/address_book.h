#pragma once

#include <map>
#include <string>
#include <utility>

#include "base/ids.h"
#include "base/mutex.h"

namespace rutile::placement {

// The addresses that nodes have most recently given for themselves.
//
// They take precedence over the addresses in placement's replicated state. That state can only be
// updated by a quorum, and nodes that have moved cannot form one before they reach each other.
//
// Thread-safe.
class AddressBook {
 public:
  void Learn(StoreId store, std::string address) {
    MutexLock lock(mutex_);
    addresses_[store] = std::move(address);
  }

  // Returns `recorded` if the store has not given an address since this process started.
  std::string Find(StoreId store, const std::string& recorded) const {
    MutexLock lock(mutex_);
    const auto found = addresses_.find(store);
    return found == addresses_.end() ? recorded : found->second;
  }

 private:
  mutable Mutex mutex_;
  std::map<StoreId, std::string> addresses_ GUARDED_BY(mutex_);
};

}  // namespace rutile::placement
