#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "base/status.h"
#include "client/routing/region_cache.h"
#include "client/txn/txn_core.h"

namespace cdcpb {
class Error;
}

namespace rutile::client {

// Chooses the replica on which a watch registers for a key. It starts with the leader, which TiKV
// requires, and tries the other peers after failures. All keys are region keys.
//
// It is used on the executor.
class RegionLocator : public std::enable_shared_from_this<RegionLocator> {
 public:
  struct Target {
    Route route = {};
    std::string address = {};

    StoreId store() const { return route.peers[route.target].store; }
  };

  // `end` is the end of the watched range.
  RegionLocator(std::shared_ptr<TxnCore> core, std::string end);

  // Returns nullopt unless the route and the address are cached.
  std::optional<Target> Find(const std::string& key) const;
  // Loads what Find() lacks, and the routes of some following regions. `done` does not run if the
  // locator has been destroyed.
  void Load(const std::string& key, const std::function<void(Status)>& done);
  // These update the cache after a registration at `used` has ended.
  void OnError(const Target& used, const cdcpb::Error& error);
  void OnStreamLost(const Target& used);

  // It is known once Find() has returned a target.
  std::uint64_t cluster_id() const { return cluster_id_; }

 private:
  void LoadAddress(const Route& route, const std::function<void(Status)>& done);
  Instant NewDeadline() const;

  const std::shared_ptr<TxnCore> core_;
  const std::string end_;
  RegionCache cache_;
  std::uint64_t cluster_id_ = 0;
};

}  // namespace rutile::client
