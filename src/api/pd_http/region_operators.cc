#include "api/pd_http/region_operators.h"

#include <fmt/core.h>

#include <algorithm>
#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "api/common/split_limits.h"
#include "api/pd_http/pd_api.h"
#include "placement/rules/policy_map.h"
#include "proto/pdpb.pb.h"
#include "proto/rutile/node.pb.h"
#include "schedule/balance/operator_events.h"
#include "schedule/region/merge_condition.h"
#include "store/admin/merge.h"

namespace rutile::rpc {
namespace {

Status CannotRun(const std::string& why) { return Status(Code::kFailedPrecondition, why); }

// Returns the route of a region that has a leader and no replica move.
Result<placement::Route> FindIdleRegion(placement::Placement& placement, RegionId id) {
  RUTILE_ASSIGN_OR_RETURN(const auto state, AwaitCurrentState(placement));
  const std::string name = "region " + ToString(id);
  std::optional<placement::Route> route = placement.regions().FindRoute(id);
  if (!route) return Status(Code::kNotFound, name + " not found");
  if (!route->leader) return Status(Code::kUnavailable, name + " has no leader");
  if (state->moves.contains(id)) {
    return CannotRun(name + " already has an operator; wait for it or remove it");
  }
  return *std::move(route);
}

// Waits until this node's route of the region satisfies `is_done`, so that the caller's next
// request sees the change.
Status AwaitRouteChange(StoreCaller& stores, RegionId region, std::string_view what,
                        const std::function<bool(const placement::Route&)>& is_done) {
  return AwaitCondition(fmt::format("{} of region {}", what, ToString(region)), [&] {
    const std::optional<placement::Route> route = stores.placement().regions().FindRoute(region);
    return route && is_done(*route);
  });
}

Result<PeerId> FindVoterOn(const store::Region& region, StoreId store) {
  const store::Peer* peer = region.PeerOn(store);
  if (peer != nullptr && peer->role == store::PeerRole::kVoter) return peer->id;
  return CannotRun(
      fmt::format("region {} has no voter on store {}", ToString(region.id), ToString(store)));
}

Status CheckNewReplica(const placement::Placement& placement, const store::Region& region,
                       StoreId store) {
  if (region.PeerOn(store) != nullptr) {
    return CannotRun(fmt::format("region {} already has a replica on store {}", ToString(region.id),
                                 ToString(store)));
  }
  const auto rules = PoliciesOf(*placement.View(), placement.replicas());
  const placement::Policy& policy = rules->policies[rules->Find(region.start_key).policy];
  for (const placement::StoreStatus& status : placement.Stores()) {
    const auto matches = [&status](const auto& rule) { return rule.Matches(status.labels); };
    if (status.info.id != store || std::ranges::any_of(policy, matches)) continue;
    return CannotRun(
        fmt::format("store {} matches no placement rule of region {}; see `rutile rule list`",
                    ToString(store), ToString(region.id)));
  }
  return CheckTargetStore(placement, store);
}

// Sends `request` to the region's leader, and returns the error that its response carries.
template <class Response, class Request>
Status CallRegionLeader(StoreCaller& stores, const placement::Route& route,
                        const std::string& method, Request request) {
  request.set_region_id(route.region.id.value());
  RUTILE_ASSIGN_OR_RETURN(const Response response,
                          stores.CallOne<Response>(route.leader->store, method, request));
  if (response.error().empty()) return {};
  if (response.undetermined()) return Status(Code::kDeadlineExceeded, response.error());
  return Status(response.try_again() ? Code::kUnavailable : Code::kFailedPrecondition,
                response.error());
}

Status CheckHeartbeats(const placement::Placement& placement, StoreId store) {
  for (const placement::StoreStatus& status : placement.Stores()) {
    if (status.info.id == store && !schedule::HasMissedHeartbeats(status)) return {};
  }
  return Status(Code::kUnavailable,
                "store " + ToString(store) + " has missed heartbeats; see `rutile status`");
}

Status RequestLeaderTransfer(StoreCaller& stores, const store::Region& region, StoreId from,
                             StoreId to) {
  RUTILE_ASSIGN_OR_RETURN(const PeerId peer, FindVoterOn(region, to));
  if (from == to) return {};
  RUTILE_RETURN_IF_ERROR(CheckTargetStore(stores.placement(), to));
  RUTILE_RETURN_IF_ERROR(CheckHeartbeats(stores.placement(), to));
  TransferLeadershipRequest request;
  request.set_region_id(region.id.value());
  request.set_peer_id(peer.value());
  return stores
      .CallOne<TransferLeadershipResponse>(from, "/rutile.Node/TransferLeadership", request)
      .status();
}

Status TransferRegionLeader(StoreCaller& stores, const placement::Route& route, StoreId to) {
  RUTILE_RETURN_IF_ERROR(RequestLeaderTransfer(stores, route.region, route.leader->store, to));
  return AwaitRouteChange(stores, route.region.id, "the leader transfer",
                          [to](const auto& now) { return now.leader && now.leader->store == to; });
}

// The scheduler would cancel a move or a merge of such a region.
Status CheckNotDiverged(const node::Node& node, RegionId region) {
  if (!node.IsDiverged(region)) return {};
  return CannotRun("the replicas of region " + ToString(region) +
                   " have different data; see `rutile region check`");
}

// `from` is zero if the region only gains a voter.
Status BeginReplicaMove(node::Node& node, const store::Region& region, StoreId from, StoreId to) {
  placement::Placement& placement = node.placement();
  RUTILE_RETURN_IF_ERROR(CheckNewReplica(placement, region, to));
  if (!from.IsZero()) {
    RUTILE_RETURN_IF_ERROR(FindVoterOn(region, from).status());
    RUTILE_RETURN_IF_ERROR(CheckNotDiverged(node, region.id));
  }
  if (from.IsZero() && region.peers.size() >= placement::kMaxRuleReplicas) {
    return CannotRun(fmt::format("a region has at most {} replicas", placement::kMaxRuleReplicas));
  }
  RUTILE_RETURN_IF_ERROR(AwaitClusterVersion(placement, placement::cluster_version::kMoves));
  const placement::Move move{
      .kind = from.IsZero() ? placement::OperatorKind::kAdd : placement::OperatorKind::kReplace,
      .from = from,
      .to = to};
  RUTILE_RETURN_IF_ERROR(
      AwaitCommand(placement, placement::BeginMove{.region = region.id, .move = move}).status());
  // The command does nothing if another move of the region has begun first.
  RUTILE_ASSIGN_OR_RETURN(const auto state, AwaitCurrentState(placement));
  const auto running = state->moves.find(region.id);
  if (running != state->moves.end() && (running->second.from != from || running->second.to != to)) {
    return CannotRun("another operator of region " + ToString(region.id) + " has started first");
  }
  schedule::ReportMove("starting a replica move", "requested", region.id, move,
                       node.regions().logger());
  return {};
}

Status ChangeOnePeer(StoreCaller& stores, const placement::Route& route, MemberStep::Kind kind,
                     PeerId peer, StoreId store) {
  ChangeMembersRequest request;
  MemberStep& step = *request.add_steps();
  step.set_kind(kind);
  step.set_peer_id(peer.value());
  step.set_store_id(store.value());
  RUTILE_RETURN_IF_ERROR(CallRegionLeader<ChangeMembersResponse>(
      stores, route, "/rutile.Node/ChangeMembers", std::move(request)));
  return AwaitRouteChange(stores, route.region.id, "the membership change", [&](const auto& now) {
    return now.region.epoch.conf_version > route.region.epoch.conf_version;
  });
}

Status AddLearnerPeer(StoreCaller& stores, const placement::Route& route, StoreId store) {
  RUTILE_RETURN_IF_ERROR(CheckNewReplica(stores.placement(), route.region, store));
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t id, AwaitNewId(stores.node().placement()));
  return ChangeOnePeer(stores, route, MemberStep::ADD_LEARNER, PeerId(id), store);
}

Status RemovePeerOn(StoreCaller& stores, placement::Route route, StoreId store) {
  const store::Region& region = route.region;
  const store::Peer* peer = region.PeerOn(store);
  if (peer == nullptr) {
    return CannotRun(
        fmt::format("region {} has no replica on store {}", ToString(region.id), ToString(store)));
  }
  if (route.leader->store == store) {
    const auto successor = std::ranges::find_if(region.peers, [&](const store::Peer& other) {
      return other.store != store && other.role == store::PeerRole::kVoter &&
             CheckTargetStore(stores.placement(), other.store).ok() &&
             CheckHeartbeats(stores.placement(), other.store).ok();
    });
    if (successor == region.peers.end()) {
      return CannotRun("no other voter can take over the leadership of region " +
                       ToString(region.id));
    }
    RUTILE_RETURN_IF_ERROR(TransferRegionLeader(stores, route, successor->store));
    route.leader = *successor;
  }
  return ChangeOnePeer(stores, route, MemberStep::REMOVE, peer->id, store);
}

Status SplitOneRegion(StoreCaller& stores, const placement::Route& route,
                      const std::optional<std::string>& key) {
  SplitRegionRequest request;
  if (key) request.set_key(*key);
  RUTILE_RETURN_IF_ERROR(CallRegionLeader<SplitRegionResponse>(
      stores, route, "/rutile.Node/SplitRegion", std::move(request)));
  return AwaitRouteChange(stores, route.region.id, "the split", [&](const auto& now) {
    return now.region.epoch.version > route.region.epoch.version;
  });
}

Status MergeTwoRegions(StoreCaller& stores, const placement::Route& source, RegionId target_id,
                       std::uint64_t region_bytes) {
  node::Node& node = stores.node();
  RUTILE_ASSIGN_OR_RETURN(const placement::Route target,
                          FindIdleRegion(node.placement(), target_id));
  const store::Region& from = source.region;
  for (const RegionId id : {from.id, target_id}) RUTILE_RETURN_IF_ERROR(CheckNotDiverged(node, id));
  if (from.end_key.empty() || from.end_key != target.region.start_key) {
    return CannotRun(
        "a region merges only into its right neighbor; name the left one of two adjacent regions "
        "first");
  }
  const auto rules = PoliciesOf(*node.placement().View(), node.placement().replicas());
  if (rules->Find(from.end_key).start_key == from.end_key) {
    return CannotRun(
        "a placement rule or a table attribute needs the boundary between the regions; remove it "
        "first");
  }
  if (node.splitter().keyspace_bounds().Contains(from.end_key)) {
    return CannotRun(
        "the boundary between the regions is that of a keyspace; see the setting split-keyspaces");
  }
  if (!schedule::MayProposeMerge(*node.placement().View(), from, target.region)) {
    return CannotRun(
        "the regions must have their replicas on the same stores, no learners except those of a "
        "rule, and no change in progress; move them with transfer-peer first");
  }
  for (const store::Peer& peer : from.peers)
    RUTILE_RETURN_IF_ERROR(CheckHeartbeats(stores.placement(), peer.store));
  const std::uint64_t max_bytes = schedule::Balancer::MaxMergedBytes(region_bytes);
  const placement::RegionDirectory& directory = stores.placement().regions();
  if (directory.BytesOf(from.id) + directory.BytesOf(target_id) > max_bytes) {
    return CannotRun(
        fmt::format("a merged region has at most {} bytes, which is four fifths of region-bytes; "
                    "see `rutile config set`",
                    max_bytes));
  }
  if (source.leader->store == stores.placement().self()) {
    node.merger().StartMerge(from.id, target_id, max_bytes);
  } else {
    const schedule::OperatorStep step{
        .region = from.id, .epoch = from.epoch, .merge_into = target_id};
    const std::string payload = Encode(step);
    node.regions().SendDatagram(source.leader->store,
                                {.channel = schedule::Balancer::kChannel, .payload = payload});
  }
  return AwaitCondition("the merge of region " + ToString(from.id), [&] {
    const std::optional<placement::Route> now = directory.FindRoute(from.start_key);
    return now && now->region.id != from.id && now->region.Contains(from.end_key);
  });
}

}  // namespace

Status CheckTargetStore(const placement::Placement& placement, StoreId store) {
  const std::string name = "store " + ToString(store);
  for (const placement::StoreStatus& status : placement.Stores()) {
    if (status.info.id != store) continue;
    if (!IsServing(status.state) || status.heartbeat.is_stopping) {
      return CannotRun(name +
                       " is draining, being removed or shutting down; see `rutile node list`");
    }
    if (!status.heartbeat_age || *status.heartbeat_age > schedule::kDisconnectedAfter) {
      return Status(Code::kUnavailable, name + " is disconnected");
    }
    if (status.heartbeat.disk == store::DiskCondition::kHealthy) return {};
    return Status(Code::kUnavailable, name + " has a full or stalled disk");
  }
  return Status(Code::kNotFound, name + " not found");
}

Status RunOperator(StoreCaller& stores, const OperatorRequest& request,
                   std::uint64_t region_bytes) {
  using Kind = OperatorRequest::Kind;
  RUTILE_ASSIGN_OR_RETURN(const placement::Route route,
                          FindIdleRegion(stores.node().placement(), request.region));
  switch (request.kind) {
    case Kind::kTransferLeader: return TransferRegionLeader(stores, route, request.to);
    case Kind::kTransferPeer:
    case Kind::kAddPeer:
      return BeginReplicaMove(stores.node(), route.region, request.from, request.to);
    case Kind::kAddLearner: return AddLearnerPeer(stores, route, request.to);
    case Kind::kRemovePeer:
      RUTILE_RETURN_IF_ERROR(CheckNotDiverged(stores.node(), request.region));
      return RemovePeerOn(stores, route, request.from);
    case Kind::kSplit: return SplitOneRegion(stores, route, request.split_key);
    case Kind::kMerge: return MergeTwoRegions(stores, route, request.merge_into, region_bytes);
    case Kind::kScatter: {
      RUTILE_ASSIGN_OR_RETURN(const std::uint64_t percentage,
                              ScatterRegionIds(stores, {request.region}));
      if (percentage == 100) return {};
      return Status(Code::kUnavailable, "the leader of region " + ToString(request.region) +
                                            " could not be transferred; try again");
    }
  }
  RUTILE_UNREACHABLE();
}

Result<std::uint64_t> ScatterRegionIds(StoreCaller& stores, const std::vector<RegionId>& ids) {
  RUTILE_RETURN_IF_ERROR(CheckRegionCount(ids.size()));
  if (ids.empty()) return Status(Code::kUnavailable, "no region of the range is known yet");
  pdpb::ScatterRegionRequest request;
  for (const RegionId id : ids) request.add_regions_id(id.value());
  RUTILE_ASSIGN_OR_RETURN(const auto response,
                          stores.CallOne<pdpb::ScatterRegionResponse>(
                              stores.placement().self(), "/pdpb.PD/ScatterRegion", request));
  return response.finished_percentage();
}

Status TransferPlacementLeader(StoreCaller& stores, StoreId to) {
  const placement::Placement& placement = stores.placement();
  const auto group = stores.node().regions().GetLeaseState(store::kPlacementRegion);
  const std::optional<placement::Member> leader = placement.Leader();
  if (!group || !leader) return placement.NotLeader();
  RUTILE_RETURN_IF_ERROR(RequestLeaderTransfer(stores, *group->region, leader->store, to));
  return AwaitCondition("the transfer of placement's leadership", [&] {
    const std::optional<placement::Member> now = placement.Leader();
    return now && now->store == to;
  });
}

}  // namespace rutile::rpc
