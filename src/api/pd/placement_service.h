#pragma once

#include <string>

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
// scheme of the members' URLs, "https" with TLS. With `timers`, lookups of leaders wait for the
// first elections.
void RegisterPlacementService(placement::Placement& placement, const Clock& clock, Methods* methods,
                              const std::string& scheme = "http", Histogram* tso_time = nullptr,
                              TaskPool* timers = nullptr);

// RegisterPlacementService() calls the following functions with its own arguments.

// Registers PD's calls for safe points, GC barriers and the external timestamp.
//
// There are two safe points. Clients must not read below the txn safe point, and stores may remove
// old versions below the GC safe point. The txn safe point never passes a barrier, the GC safe
// point never passes the txn safe point, and neither decreases. The service safe points of the
// older calls and the GC barriers of the newer calls are the same records.
void RegisterSafePointCalls(placement::Placement& placement, const Clock& clock, Methods* methods);

// Registers PD's calls that list keyspaces, look them up and change their state, and Rutile's own
// call that creates one. Any member serves them, and reads are linearizable. Watching keyspaces is
// not supported; PD's clients do not implement it either.
void RegisterKeyspaceCalls(placement::Placement& placement, const Clock& clock, Methods* methods);

// Registers PD's MetaStorage service. It accesses the same key-value store as the etcd API in
// etcd_service.h. Any member serves it.
void RegisterMetaStorageCalls(placement::Placement& placement, Methods* methods);

// Registers PD's StoreGlobalConfig, LoadGlobalConfig and WatchGlobalConfig. As in PD, the items are
// etcd keys under a path, which is /global/config/ by default.
//
// TiDB stores variables such as tidb_source_id there after SET GLOBAL has returned, so an error
// would never reach the user.
void RegisterGlobalConfigCalls(placement::Placement& placement, Methods* methods);

}  // namespace rutile::rpc
