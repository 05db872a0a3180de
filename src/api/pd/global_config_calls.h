#pragma once

#include "placement/placement.h"
#include "rpc/dispatch/methods.h"

namespace rutile::rpc {

// Registers PD's StoreGlobalConfig, LoadGlobalConfig and WatchGlobalConfig. As in PD, the items are
// etcd keys under a path, which is /global/config/ by default.
//
// TiDB stores variables such as tidb_source_id there after SET GLOBAL has returned, so an error
// would never reach the user. `placement` outlives the server.
void RegisterGlobalConfigCalls(placement::Placement& placement, Methods* methods);

}  // namespace rutile::rpc
