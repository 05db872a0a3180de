#pragma once

#include <optional>
#include <vector>

#include "base/ids.h"
#include "base/log_slice.h"
#include "base/small_vector.h"
#include "store/region/region.h"

namespace rutile::store {

// Maps the peers of a group to their stores, as far as one replica knows.
//
// The region descriptor is not enough, because it reflects only what the replica has applied. The
// Raft core acts on configurations as soon as they are appended, and replies to any candidate or
// leader, which may belong to an even newer configuration (Raft dissertation, section 4.1). So
// addresses are also learned from configuration entries and from the senders of messages. A peer
// never moves to another store, so an address cannot become wrong.
//
// Not thread-safe: used on the replica's executor.
class PeerAddresses {
 public:
  void Learn(const Region& region);
  // Records the peers that the configuration entries in `slice` add.
  void Learn(const LogSlice& slice);
  void Learn(PeerId peer, StoreId store);
  // Forgets the peers that have been permanently removed from `region`.
  void PruneRemoved(const Region& region);

  std::optional<Peer> Find(PeerId peer) const;
  // Returns the distinct stores in ascending order.
  std::vector<StoreId> Stores() const;

 private:
  struct Address {
    PeerId peer = {};
    StoreId store = {};
  };

  SmallVector<Address, 3> known_;  // There are only a few, so a linear search is enough.
};

}  // namespace rutile::store
