#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "bench/load/h2_client.h"

namespace rutile::bench {

// A region's key range, epoch and peers, as reported by placement.
struct Route {
  struct Peer {
    std::uint64_t id = 0;
    std::uint64_t store = 0;
  };

  std::uint64_t cluster = 0;
  std::uint64_t region = 0;
  std::uint64_t conf_ver = 0;
  std::uint64_t version = 0;
  std::string start = {};
  std::string end = {};  // Empty means unbounded.
  std::vector<Peer> peers = {};
  std::size_t target = 0;  // The index in `peers` of the presumed leader.
};

// The load generator's region cache, with the addresses of the stores. A refresh reads all regions
// from placement, because a load generator accesses all of them anyway.
//
// Not thread-safe: used on the thread that calls H2Client::Poll.
class Routes {
 public:
  // A refresh tries `endpoints` first, then the members that it has learned from them. `client`
  // must outlive this object.
  Routes(H2Client& client, std::vector<std::string> endpoints);

  // Returns the route of `key`, or null if it is unknown. A refresh invalidates the pointer.
  Route* Find(std::string_view key);
  // Returns the connection pool of `store`, or null if the store is unknown.
  H2Peer* StoreAt(std::uint64_t store);
  // Reloads all regions and stores. If a refresh is in progress, the call joins it. After an error
  // the old routes stay in place. `done` runs from a Poll().
  void Refresh(std::function<void(const Status&)> done);
  // Returns the placement leader as of the last refresh, or null before the first one.
  H2Peer* placement() const { return placement_; }
  // Returns the cluster id. The first refresh fixes it.
  std::uint64_t cluster() const { return cluster_; }

 private:
  void FetchMembers();
  void FetchRegions(const std::string& address);
  void FetchStores(H2Peer& peer);
  void TryNextEndpoint(const Status& why);
  void FinishRefresh(const Status& status);

  H2Client& client_;
  std::vector<std::string> endpoints_;
  std::size_t endpoint_ = 0;  // The endpoint being tried, or the last that worked.
  std::size_t failed_ = 0;    // Endpoints that failed in this refresh.
  std::uint64_t cluster_ = 0;
  H2Peer* placement_ = nullptr;
  std::map<std::string, Route, std::less<>> routes_;  // By start key.
  std::map<std::uint64_t, H2Peer*> stores_;
  std::vector<std::function<void(const Status&)>> waiting_;  // Callbacks of the current refresh.
};

}  // namespace rutile::bench
