#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "base/mutex.h"

namespace metapb {
class Region;
}

namespace rutile::client {

// The client's view of a region, and the peer that requests go to.
struct Route {
  struct Peer {
    PeerId id = {};
    StoreId store = {};
  };
  RegionId region = {};
  std::string start_key = {};
  std::string end_key = {};  // Empty means unbounded.
  std::uint64_t conf_version = 0;
  std::uint64_t version = 0;
  std::vector<Peer> peers = {};
  std::size_t target = 0;        // The index of the peer to send to, normally the leader.
  bool has_leader = true;        // If false, `target` is an arbitrary peer.
  std::size_t failed_peers = 0;  // How many peers in a row have failed to serve a request.

  bool Contains(std::string_view key) const {
    return key >= start_key && (end_key.empty() || key < end_key);
  }
};

// `leader` is the ID of the leader peer, or zero if it is unknown.
Route ToRoute(const metapb::Region& region, std::uint64_t leader);

// Caches routes by key range, and store addresses by store ID. Cached ranges never overlap.
// Thread-safe.
class RegionCache {
 public:
  std::optional<Route> Find(std::string_view key) const;
  // Returns the route of the region that holds the keys just below `key`.
  std::optional<Route> FindByEndKey(std::string_view key) const;
  // Inserts `route` in place of all routes that it overlaps, and returns true. If one of them has a
  // newer epoch, it changes nothing and returns false, because the route came from a stale source.
  // If `route` has no leader, the cached leader is kept.
  bool Put(Route route);
  // Removes the route that has the same start key as `used`.
  void Invalidate(const Route& used);
  // Like Invalidate(), but only if the cached route still has the region ID and epoch of `used`.
  void InvalidateIfUnchanged(const Route& used);
  // Handles a failure of the target peer of `used`. Further requests go to `leader` if it is a
  // cached peer. Otherwise they go to the next peer, unless another request has already switched.
  // After all peers have failed, the route is removed, because they may all have moved.
  void SwitchPeer(const Route& used, std::optional<PeerId> leader);

  std::optional<std::string> AddressOf(StoreId store) const;
  void SetAddress(StoreId store, std::string address);
  // Removes the address of a store that was not found there.
  void InvalidateAddress(StoreId store);

 private:
  mutable Mutex mutex_;
  std::map<std::string, Route, std::less<>> by_start_ GUARDED_BY(mutex_);
  std::map<StoreId, std::string> addresses_ GUARDED_BY(mutex_);
};

}  // namespace rutile::client
