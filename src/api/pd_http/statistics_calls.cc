#include "api/pd_http/statistics_calls.h"

#include <future>
#include <memory>
#include <utility>
#include <vector>

#include "base/exceptions.h"
#include "store/store.h"

namespace rutile::rpc {
namespace {

// The time that one request may spend counting keys. It includes the wait for the executor, so that
// a backlog of requests is worked off quickly.
constexpr Duration kKeyCountTime = Seconds(1);

void FillFlow(const store::Flow& flow, RegionFlow* out) {
  out->set_bytes(flow.bytes);
  out->set_keys(flow.keys);
  out->set_requests(flow.requests);
}

// As in TiKV, a peer is pending if its leader's log no longer has the entries that it needs. The
// caller waits no longer for the replicas than the requesting node does for the response.
void ListPendingPeers(store::Store& store, RegionStatisticsResponse* response) {
  using Replicas = std::vector<store::ReplicaStatus>;
  // The callback may run after this function has timed out.
  const auto promise = std::make_shared<std::promise<Replicas>>();
  std::future<Replicas> replicas = promise->get_future();
  store.CollectStatus([promise](Replicas all) { promise->set_value(std::move(all)); });
  if (replicas.wait_for(kStatisticsTimeout) != std::future_status::ready) return;
  for (const store::ReplicaStatus& replica : replicas.get()) {
    for (const raft::PeerStatus& peer : replica.peers) {
      if (peer.match < replica.base) response->add_pending_peers(peer.id.value());
    }
  }
}

RegionStatisticsResponse MeasureRegions(node::Node& node, const RegionStatisticsRequest& request,
                                        Instant received) {
  RegionStatisticsResponse response;
  for (const std::uint64_t id : request.traffic_of()) {
    const store::Traffic traffic = node.traffic().LastMinute(RegionId(id));
    if (traffic == store::Traffic()) continue;
    RegionStatisticsResponse::Traffic& out = (*response.mutable_traffic())[id];
    FillFlow(traffic.read, out.mutable_read());
    FillFlow(traffic.written, out.mutable_written());
  }
  if (request.wants_pending_peers()) ListPendingPeers(node.store(), &response);
  std::vector<RegionId> regions;
  regions.reserve(static_cast<std::size_t>(request.keys_of_size()));
  for (const std::uint64_t id : request.keys_of()) regions.emplace_back(id);
  for (const auto& [id, keys] :
       node.key_counter().Count(std::move(regions), received + kKeyCountTime)) {
    (*response.mutable_keys())[id.value()] = keys;
  }
  return response;
}

void AnswerOn(Executor& executor, Done done, Task fill_response) {
  executor.Post([done = std::move(done), fill_response = std::move(fill_response)]() mutable {
    done(CatchExceptions("collecting statistics", fill_response));
  });
}

}  // namespace

RegionStatisticsResponse LocalRegionStatistics(node::Node& node,
                                               const RegionStatisticsRequest& request) {
  return MeasureRegions(node, request, node.store().clock().Now());
}

HotRegionsResponse LocalHotRegions(node::Node& node, const HotRegionsRequest& request) {
  const std::vector<schedule::HotPeer> peers =
      request.wants_history() ? node.traffic().HotPeersBetween(request.start_ms(), request.end_ms())
                              : node.traffic().HotPeers();
  HotRegionsResponse response;
  for (const schedule::HotPeer& hot : peers) {
    const store::Peer* peer = hot.region->PeerOn(node.identity().store);
    HotRegionsResponse::Region& out = *response.add_regions();
    out.set_time_ms(hot.time_ms);
    out.set_region_id(hot.region->id.value());
    out.set_peer_id(hot.peer.value());
    out.set_is_leader(hot.is_leader);
    out.set_is_learner(peer != nullptr && peer->role == store::PeerRole::kLearner);
    out.set_start_key(hot.region->start_key);
    out.set_end_key(hot.region->end_key);
    out.set_is_write(hot.is_write);
    out.set_degree(hot.degree);
    FillFlow(hot.per_second, out.mutable_per_second());
  }
  return response;
}

void RegisterStatisticsCalls(node::Node& node, Executor& executor, Methods* methods) {
  methods->Handle<RegionStatisticsRequest, RegionStatisticsResponse>(
      kGetRegionsCall, [&node, &executor](const RegionStatisticsRequest& request,
                                          RegionStatisticsResponse* response, Done done) {
        AnswerOn(executor, std::move(done),
                 [&node, &request, response, received = node.store().clock().Now()] {
                   *response = MeasureRegions(node, request, received);
                 });
      });
  methods->Handle<HotRegionsRequest, HotRegionsResponse>(
      kGetHotRegionsCall, [&node, &executor](const HotRegionsRequest& request,
                                             HotRegionsResponse* response, Done done) {
        AnswerOn(executor, std::move(done),
                 [&node, &request, response] { *response = LocalHotRegions(node, request); });
      });
}

}  // namespace rutile::rpc
