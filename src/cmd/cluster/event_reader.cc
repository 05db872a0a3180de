#include "cmd/cluster/event_reader.h"

#include <algorithm>

#include "monitoring/events/query.h"

namespace rutile::cmd {
namespace {

// A node answers from memory, so one that takes longer is probably paused or cut off.
constexpr Duration kEventNodeTimeout = Seconds(3);

}  // namespace

Result<std::vector<ClusterEvent>> EventReader::ReadNew() {
  monitoring::EventCursor cursor = cursor_;
  std::vector<ClusterEvent> events;
  for (bool has_more = true; has_more;) {
    RUTILE_ASSIGN_OR_RETURN(ListEventsResponse page, ReadPage(cursor));
    const std::size_t before = events.size();
    for (ClusterEvent& event : *page.mutable_events()) {
      if (cursor.Advance(event)) events.push_back(std::move(event));
    }
    has_more = page.has_more() && events.size() > before;
  }
  cursor_ = std::move(cursor);
  std::ranges::sort(events, {}, monitoring::OrderOf);
  return events;
}

Result<ListEventsResponse> EventReader::ReadPage(const monitoring::EventCursor& cursor) {
  ListEventsRequest request;
  *request.mutable_after() = cursor.ToProto();
  Status error(Code::kInvalidArgument, "--endpoint names no node");
  for (std::size_t left = addresses_.size(); left > 0; --left) {
    const std::string address = addresses_.front();
    const Result<std::string> bytes =
        session_.Call(address, "/rutile.Events/List", request.SerializeAsString(),
                      left == 1 ? timeout_ : std::min(timeout_, kEventNodeTimeout));
    ListEventsResponse response;
    if (bytes.status().code() == Code::kUnimplemented) {
      error = Status(Code::kFailedPrecondition,
                     address + " runs a release without an event log; upgrade it");
    } else if (!bytes.ok()) {
      error = bytes.status();
    } else if (!response.ParseFromString(bytes.value())) {
      error = Status(Code::kInternal, "cannot parse the events from " + address);
    } else if (cluster_id_ != 0 && response.cluster_id() != cluster_id_) {
      error = Status(Code::kFailedPrecondition, address + " belongs to another cluster now");
    } else {
      cluster_id_ = response.cluster_id();
      for (const std::string& other : response.addresses()) {
        if (std::ranges::count(addresses_, other) == 0) addresses_.push_back(other);
      }
      return response;
    }
    std::ranges::rotate(addresses_, addresses_.begin() + 1);
  }
  return error;
}

}  // namespace rutile::cmd
