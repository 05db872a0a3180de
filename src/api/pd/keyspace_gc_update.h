#pragma once

#include <cstdint>
#include <functional>

#include "base/status.h"
#include "base/task.h"
#include "placement/keyspace/keyspace_gc.h"
#include "placement/placement.h"

namespace rutile::rpc {

// Reads or modifies the GC state of a keyspace. An error leaves the stored state unchanged.
using KeyspaceGcChange =
    std::function<Status(const placement::State& state, placement::KeyspaceGc& gc)>;

// Applies `change` atomically to the current GC state of a keyspace. It runs `change` again if the
// state was modified concurrently. Afterwards it copies the txn safe point to the etcd key that
// older clients read. `done` runs once, on any thread.
void UpdateKeyspaceGc(placement::Placement& placement, std::uint32_t keyspace,
                      KeyspaceGcChange change, UniqueFunction<void(Status)> done);

}  // namespace rutile::rpc
