#pragma once

#include <memory>
#include <string_view>

#include "base/diagnostics/log.h"
#include "placement/state.h"
#include "store/apply/state_machine.h"

namespace rutile::placement {

// Returns a callback for the proposal of an encoded `command` that runs `done`. If the command has
// changed a node's state, the replication factor or the cluster version from what `before` has, it
// first reports that as an event. Only the leader proposes, so each change is reported once.
store::WriteDone WithCommandEvent(std::string_view command, std::shared_ptr<const State> before,
                                  Logger& logger, store::WriteDone done);

}  // namespace rutile::placement
