#pragma once

#include "env/env.h"
#include "placement/placement.h"
#include "rpc/dispatch/methods.h"

namespace rutile::rpc {

// Registers PD's calls that list keyspaces, look them up and change their state, and Rutile's own
// call that creates one. Any member serves them, and reads are linearizable. Watching keyspaces is
// not supported; PD's clients do not implement it either.
//
// `placement` and `clock` outlive the server.
void RegisterKeyspaceCalls(placement::Placement& placement, const Clock& clock, Methods* methods);

}  // namespace rutile::rpc
