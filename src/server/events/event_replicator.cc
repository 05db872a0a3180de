#include "server/events/event_replicator.h"

#include <algorithm>
#include <vector>

namespace rutile::server {
namespace {

constexpr Duration kEventCallTimeout = Seconds(5);
constexpr Duration kEventRetryInterval = Seconds(2);

}  // namespace

void EventReplicator::Tick(const std::map<StoreId, std::string>& addresses) {
  const auto has_gone = [&](const auto& peer) { return !addresses.contains(peer.first); };
  if (std::erase_if(peers_, has_gone) > 0) {
    for (auto& [store, peer] : peers_) peer.has_more = true;
  }
  const Instant now = deps_.clock.Now();
  for (const auto& [store, address] : addresses) {
    Peer& peer = peers_[store];
    if (peer.is_calling || now < peer.next_call) continue;
    if (peer.has_more || peer.lacks_ours) {
      Call(store, address, peer);
    } else {
      peer.channel = nullptr;
    }
  }
}

void EventReplicator::OnNews() {
  for (auto& [store, peer] : peers_) {
    if (!std::exchange(peer.lacks_ours, true)) peer.next_call = {};
  }
}

bool EventReplicator::HasDeliveredNews() const {
  return std::ranges::none_of(peers_, [](const auto& peer) { return peer.second.lacks_ours; });
}

void EventReplicator::Call(StoreId store, const std::string& address, Peer& peer) {
  ListEventsRequest request;
  *request.mutable_after() = deps_.journal.cursor().ToProto();
  request.set_cluster_id(deps_.cluster.value());
  request.set_store_id(deps_.self.value());
  request.set_has_news(peer.lacks_ours);
  if (peer.channel == nullptr) peer.channel = deps_.connect(address);
  peer.is_calling = true;
  peer.has_more = false;
  peer.next_call = deps_.clock.Now() + kEventRetryInterval;
  peer.channel->Call(
      kListMethod, request.SerializeAsString(), kEventCallTimeout,
      [this, &executor = deps_.executor, store](Status status, std::string bytes) {
        executor.Post([this, store, status = std::move(status), bytes = std::move(bytes)] {
          OnResponse(store, status, bytes);
        });
      });
}

void EventReplicator::OnResponse(StoreId store, const Status& status, const std::string& bytes) {
  ListEventsResponse response;
  const bool is_valid = status.ok() && response.ParseFromString(bytes) &&
                        response.cluster_id() == deps_.cluster.value();
  if (is_valid) {
    for (const ClusterEvent& event : response.events()) deps_.journal.Merge(event);
  }
  const auto found = peers_.find(store);
  if (found == peers_.end()) return;
  Peer& peer = found->second;
  peer.is_calling = false;
  if (status.code() == Code::kUnimplemented) {
    peer.lacks_ours = false;
  } else if (!is_valid) {
    peer.has_more = true;
    peer.channel = nullptr;  // The node may have another address by the next attempt.
  } else if (response.has_more()) {
    peer.has_more = true;
    peer.next_call = {};
  }
}

void EventReplicator::Serve(const ListEventsRequest& request, ListEventsResponse* response) {
  const std::vector<monitoring::EventPtr> events =
      deps_.journal.After(monitoring::EventCursor(request.after()), kMaxEventsPerCall);
  for (const monitoring::EventPtr& event : events) *response->add_events() = *event;
  response->set_has_more(response->events_size() == kMaxEventsPerCall);
  response->set_cluster_id(deps_.cluster.value());

  const auto found = peers_.find(StoreId(request.store_id()));
  if (found == peers_.end() || request.cluster_id() != deps_.cluster.value()) return;
  Peer& peer = found->second;
  // If the response is lost, the peer calls again.
  if (!response->has_more()) peer.lacks_ours = false;
  if (request.has_news()) {
    peer.has_more = true;
    peer.next_call = {};
  }
}

}  // namespace rutile::server
