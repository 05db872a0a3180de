#pragma once

#include <string>

#include "env/env.h"
#include "placement/placement.h"
#include "rpc/dispatch/methods.h"

namespace rutile::rpc {

// Registers the part of etcd's API that clients use at PD's address: the revisioned key-value store
// with transactions, leases, watches and the member list. Any member serves all of it. `scheme` is
// the scheme of the members' URLs.
void RegisterEtcdCalls(placement::Placement& placement, const Clock& clock,
                       const std::string& scheme, Methods* methods);

// Registers etcdserverpb.Lease. Keys that are attached to a lease are deleted when their writer
// stops renewing it.
void RegisterEtcdLeases(placement::Placement& placement, Methods* methods);

// Registers etcdserverpb.Watch. A stream carries many watches. Each one reports every write to its
// keys in order, beginning at its start revision.
void RegisterEtcdWatches(placement::Placement& placement, const Clock& clock, Methods* methods);

}  // namespace rutile::rpc
