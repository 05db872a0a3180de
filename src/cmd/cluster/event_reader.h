#pragma once

#include <utility>
#include <vector>

#include "base/status.h"
#include "cmd/client_session.h"
#include "monitoring/events/cursor.h"
#include "proto/rutile/events.pb.h"

namespace rutile::cmd {

// Returns the events after `*position` in order of time, and advances it unless there is an error.
// It asks any node that answers, and needs no placement leader. A position is valid on all nodes,
// so each event is returned once even if the node changes.
Result<std::vector<ClusterEvent>> ReadNewEvents(ClientSession& session,
                                                monitoring::EventCursor* position);

}  // namespace rutile::cmd
