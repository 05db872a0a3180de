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

namespace rutile::client {

// A region as the client knows it, and whom it asks.
struct Route {
  struct Peer {
    PeerId id = {};
    StoreId store = {};
  };
  RegionId region = {};
  std::string start_key = {};
  std::string end_key = {};  // Empty: no end.
  std::uint64_t conf_version = 0;
  std::uint64_t version = 0;
  std::vector<Peer> peers = {};
  std::size_t target = 0;  // The peer to ask: the leader, as far as is known.
  bool has_leader = true;  // Else `target` is any.
  std::size_t passed = 0;  // Peers in a row that did not serve.

  bool Contains(std::string_view key) const {
    return key >= start_key && (end_key.empty() || key < end_key);
  }
};

// What the client remembers of regions and of where stores are. Safe from any thread.
class RouteCache {
 public:
  std::optional<Route> Find(std::string_view key) const;
  // Of the keys right below `key`.
  std::optional<Route> FindBelow(std::string_view key) const;
  // In place of all that it overlaps, unless some of that is of a later time: who has told of it
  // may be far behind. Returns whether it has its place. Where it has no leader the last known one
  // is kept.
  bool Put(Route route);
  // Forgets the region that begins where `asked` does.
  void Drop(const Route& asked);
  // Likewise, unless it was replaced meanwhile.
  void DropIfSame(const Route& asked);
  // Its target does not serve: directs further requests to the peer that is said to lead, or to the
  // next in turn, unless somebody else has done so already. Forgets a region of which nobody
  // serves: all its peers may be elsewhere by now.
  void Redirect(const Route& asked, std::optional<PeerId> leader);

  std::optional<std::string> AddressOf(StoreId store) const;
  void SetAddress(StoreId store, std::string address);
  // It is not there any more.
  void ForgetAddress(StoreId store);

 private:
  mutable Mutex mutex_;
  std::map<std::string, Route, std::less<>> by_start_ GUARDED_BY(mutex_);
  std::map<StoreId, std::string> addresses_ GUARDED_BY(mutex_);
};

}  // namespace rutile::client
