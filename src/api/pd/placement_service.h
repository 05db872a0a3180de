#pragma once

#include "base/diagnostics/metrics.h"
#include "env/env.h"
#include "placement/placement.h"
#include "rpc/dispatch/methods.h"

namespace rutile::rpc {

// Registers the client-facing calls of PD's protocol: members, TSO, ids, stores, regions and safe
// points. It also registers the related services that clients use at PD's address: keyspaces,
// MetaStorage and the etcd API.
//
// Any member serves every call except TSO requests. A follower answers those with UNAVAILABLE and
// the words "not leader", which makes clients look for the leader. The calls that a TiKV store
// would make (PutStore, heartbeats, splits) are not supported, because Rutile's nodes use their own
// protocol.
//
// `placement`, `clock` and `tso_time`, which may be null, outlive the server. `scheme` is the
// scheme of the members' URLs, "https" with TLS.
void RegisterPlacementService(placement::Placement& placement, const Clock& clock, Methods* methods,
                              const std::string& scheme = "http", Histogram* tso_time = nullptr);

}  // namespace rutile::rpc
