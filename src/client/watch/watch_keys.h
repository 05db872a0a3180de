#pragma once

#include <cstddef>
#include <string>

#include "base/key_range.h"
#include "client/routing/region_cache.h"
#include "client/txn_client.h"
#include "client/watch.h"

namespace rutile::client {

// Converts between the forms of a watch's keys (see KeyCodec). A watch works with encoded keys,
// which is the form that rows have. Immutable.
class WatchKeys {
 public:
  WatchKeys(const WatchOptions& options, const TxnClientOptions& cluster);

  const KeyRange& range() const { return range_; }
  // Converts a key or a bound to the form of region boundaries. An empty one stays empty.
  std::string ToBoundary(const std::string& key) const;
  // Returns the region key that selects the region of `key`.
  std::string ToRegionKey(const std::string& key) const;
  // Returns the watched keys that are in the region.
  KeyRange KeysOf(const Route& route) const;
  // Converts the keys of `change`, which must be within range(), to user keys.
  void Decode(Change* change) const;

 private:
  const bool are_boundaries_memcomparable_;
  std::string prefix_;  // User keys lack this prefix.
  KeyRange range_;
};

}  // namespace rutile::client
