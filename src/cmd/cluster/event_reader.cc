#include "cmd/cluster/event_reader.h"

#include <algorithm>

#include "monitoring/events/query.h"

namespace rutile::cmd {
namespace {

// A node answers from memory, so one that takes longer is probably paused or cut off.
constexpr Duration kEventNodeTimeout = Seconds(3);

}  // namespace

Result<std::vector<ClusterEvent>> ReadNewEvents(ClientSession& session,
                                                monitoring::EventCursor* position) {
  monitoring::EventCursor cursor = *position;
  std::vector<ClusterEvent> events;
  for (bool has_more = true; has_more;) {
    ListEventsRequest request;
    *request.mutable_after() = cursor.ToProto();
    const auto bytes =
        session.CallAny("/rutile.Events/List", request,
                        "runs a release without an event log; upgrade it", kEventNodeTimeout);
    RUTILE_ASSIGN_OR_RETURN(auto page, ClientSession::Parse<ListEventsResponse>(bytes));
    // Nodes of earlier releases do not check the id in a request.
    if (!session.Accept(page.cluster_id())) {
      return Status(Code::kFailedPrecondition, Reason::kOtherCluster,
                    "a node belongs to another cluster now (mismatch cluster id)");
    }
    for (const std::string& address : page.addresses()) session.AddNodeAddress(address);
    const std::size_t before = events.size();
    for (ClusterEvent& event : *page.mutable_events()) {
      if (cursor.Advance(event)) events.push_back(std::move(event));
    }
    has_more = page.has_more() && events.size() > before;
  }
  *position = std::move(cursor);
  std::ranges::sort(events, {}, monitoring::OrderOf);
  return events;
}

}  // namespace rutile::cmd
