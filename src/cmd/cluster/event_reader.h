#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "base/status.h"
#include "cmd/client_session.h"
#include "monitoring/events/cursor.h"
#include "proto/rutile/events.pb.h"

namespace rutile::cmd {

// Reads the cluster's event log from any node that answers. Its cursor is valid on all nodes, so it
// returns each event once even if it has to change nodes. It needs no placement leader.
//
// Not thread-safe.
class EventReader {
 public:
  // `session` outlives the object.
  EventReader(ClientSession& session, const ClientFlags& flags)
      : session_(session),
        addresses_(flags.EndpointList()),
        timeout_(Milliseconds(flags.timeout_ms)) {}

  // Returns the events that earlier calls have not returned, in order of time. After an error, the
  // next call starts from the same position.
  Result<std::vector<ClusterEvent>> ReadNew();

 private:
  Result<ListEventsResponse> ReadPage(const monitoring::EventCursor& cursor);

  ClientSession& session_;
  std::vector<std::string> addresses_;  // The one that has answered last is first.
  const Duration timeout_;
  std::uint64_t cluster_id_ = 0;  // Zero until a node has answered.
  monitoring::EventCursor cursor_;
};

}  // namespace rutile::cmd
