#pragma once

#include "base/diagnostics/metrics.h"
#include "env/env.h"
#include "placement/placement.h"
#include "rpc/dispatch/methods.h"

namespace rutile::rpc {

// Serves the client-facing calls of PD's protocol: members, TSO, ids, stores, regions and safe
// points. It also registers the related services that clients use at PD's address: keyspaces,
// MetaStorage and the etcd API.
//
// Any member serves every call except TSO requests. A follower answers those with UNAVAILABLE and
// the words "not leader", which makes clients look for the leader. The calls that a TiKV store
// would make (PutStore, heartbeats, splits) are not supported, because Rutile's nodes use their own
// protocol.
//
// The handlers are thread-safe.
class PlacementService {
 public:
  // `placement` and `clock` outlive the service. `scheme` is the scheme of the members' URLs,
  // "https" with TLS. `tso_time` may be null, and outlives all requests.
  PlacementService(placement::Placement& placement, const Clock& clock, std::string scheme = "http",
                   Histogram* tso_time = nullptr)
      : placement_(placement), clock_(clock), scheme_(std::move(scheme)), tso_time_(tso_time) {}

  // The service outlives the server.
  void Register(Methods* methods);

 private:
  void RegisterMembers(Methods* methods);
  void RegisterIds(Methods* methods);
  void RegisterStores(Methods* methods);
  void RegisterRoutes(Methods* methods);

  placement::Placement& placement_;
  const Clock& clock_;
  const std::string scheme_;
  Histogram* const tso_time_;
};

}  // namespace rutile::rpc
