#include <fmt/core.h>

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "api/admin/services.h"
#include "api/common/split_limits.h"
#include "base/diagnostics/event.h"
#include "codec/api_version.h"
#include "codec/boundaries.h"
#include "node/status/node_builder.h"
#include "proto/rutile/node.pb.h"
#include "store/admin/member_change.h"
#include "store/store.h"

namespace rutile::rpc {
namespace {

constexpr int kMaxMemberSteps = 64;

store::MemberStep ToStep(const MemberStep& step) {
  using Kind = store::MemberStep::Kind;
  store::MemberStep out{.peer = {.id = PeerId(step.peer_id()), .store = StoreId(step.store_id())}};
  switch (step.kind()) {
    case MemberStep::PROMOTE: out.kind = Kind::kPromote; break;
    case MemberStep::DEMOTE: out.kind = Kind::kDemote; break;
    case MemberStep::REMOVE: out.kind = Kind::kRemove; break;
    default: out.kind = Kind::kAddLearner; break;
  }
  return out;
}

// Copies an error into the response, and says whether a retry may succeed.
template <class Response>
void SetResponseError(const store::RegionError& error, Response* out) {
  out->set_error(ToString(error));
  const bool undetermined = std::holds_alternative<store::Undetermined>(error);
  out->set_undetermined(undetermined);
  out->set_try_again(!undetermined && !std::holds_alternative<store::EpochNotMatch>(error));
}
template <class Response>
void SetResponseError(const Status& status, Response* out) {
  if (status.ok()) return;
  out->set_error(std::string(status.message()));
  out->set_try_again(status.code() == Code::kUnavailable ||
                     status.code() == Code::kResourceExhausted);
}

void FillListedRegion(const placement::RegionDirectory& directory, const placement::Route& route,
                      ListRegionsResponse::Region* out) {
  const store::Region& region = route.region;
  out->set_id(region.id.value());
  out->set_start_key(region.start_key);
  out->set_end_key(region.end_key);
  out->set_conf_version(region.epoch.conf_version);
  out->set_version(region.epoch.version);
  for (const store::Peer& peer : region.peers) {
    ListRegionsResponse::Peer* listed = out->add_peers();
    listed->set_id(peer.id.value());
    listed->set_store_id(peer.store.value());
    listed->set_role(std::string(node::PeerRoleName(peer.role)));
  }
  if (route.leader) out->set_leader_store_id(route.leader->store.value());
  out->set_bytes(directory.BytesOf(region.id));
  out->set_requests_per_second(directory.LoadOf(region.id));
}

void ListRegions(const placement::Placement& placement, const ListRegionsRequest& request,
                 ListRegionsResponse* response) {
  // A page is built on a client thread, which must not be held for long.
  constexpr std::uint32_t kMaxPageRegions = 1000;
  constexpr std::size_t kMaxPageKeyBytes = std::size_t{1} << 20;
  const placement::RegionDirectory& directory = placement.regions();
  std::vector<placement::Route> routes;
  if (request.region_id() != 0) {
    std::optional<placement::Route> route = directory.FindRoute(RegionId(request.region_id()));
    if (route) routes.push_back(*std::move(route));
  } else if (request.end_key().empty() || request.start_key() < request.end_key()) {
    const std::uint32_t limit = request.limit() == 0 ? kMaxPageRegions : request.limit();
    routes = directory.ScanRoutes(request.start_key(), request.end_key(),
                                  std::min(limit, kMaxPageRegions));
  }
  std::size_t key_bytes = 0;
  for (const placement::Route& route : routes) {
    FillListedRegion(directory, route, response->add_regions());
    key_bytes += route.region.start_key.size() + route.region.end_key.size();
    if (key_bytes >= kMaxPageKeyBytes) break;
  }
  for (const placement::StoreStatus& store : placement.Stores(/*with_tombstones=*/true)) {
    (*response->mutable_node_names())[store.info.id.value()] = store.info.name;
  }
}

void ReportMemberSteps(const ChangeMembersRequest& request, Logger& logger) {
  for (const MemberStep& step : request.steps()) {
    RUTILE_EVENT(logger, kInfo, kMove, "membership changed", "requested",
                 {"region", std::to_string(request.region_id())},
                 {"step", MemberStep::Kind_Name(step.kind())},
                 {"peer", std::to_string(step.peer_id())},
                 {"to_store", std::to_string(step.store_id())});
  }
}

void HandleChangeMembers(node::Node& node, const ChangeMembersRequest& request,
                         ChangeMembersResponse* response, Done done) {
  // Placement adds a replica to every node that has none, so removing one rebuilds it.
  const bool is_rebuild =
      request.steps_size() == 1 && request.steps(0).kind() == MemberStep::REMOVE;
  if (RegionId(request.region_id()) < store::kFirstUserRegion && !is_rebuild) {
    response->set_error(fmt::format(
        "region {} keeps the members that the cluster chooses for placement", request.region_id()));
    return done();
  }
  if (request.steps_size() > kMaxMemberSteps) {
    response->set_error(fmt::format("a membership change has at most {} steps", kMaxMemberSteps));
    return done();
  }
  const bool discards_replica =
      request.is_part_of_move() ||
      std::ranges::count(request.steps(), MemberStep::REMOVE, &MemberStep::kind) > 0;
  if (discards_replica && !request.force() && node.IsDiverged(RegionId(request.region_id()))) {
    response->set_error(
        fmt::format("the replicas of region {0} differ, and this one may be the last right one; "
                    "choose with `rutile region check {0}`, or pass --force",
                    request.region_id()));
    return done();
  }
  std::vector<store::MemberStep> steps;
  for (const MemberStep& step : request.steps()) {
    steps.push_back(ToStep(step));
    if (step.kind() != MemberStep::ADD_LEARNER) continue;
    const auto stores = node.placement().Stores();
    const auto target = std::ranges::find_if(
        stores, [&](const auto& other) { return other.info.id == steps.back().peer.store; });
    const bool is_decommissioning =
        target != stores.end() && target->state == placement::StoreState::kDecommissioning;
    if (target != stores.end() && !is_decommissioning) continue;
    response->set_error(is_decommissioning
                            ? "node " + target->info.name + " is being decommissioned"
                            : "there is no store " + ToString(steps.back().peer.store));
    return done();
  }
  node.store().ChangeMembers(
      {.region = RegionId(request.region_id())}, std::move(steps),
      [&node, &request, response,
       done = std::move(done)](const store::ChangeOutcome& outcome) mutable {
        if (const auto* status = std::get_if<Status>(&outcome); status != nullptr && status->ok()) {
          ReportMemberSteps(request, node.store().logger());
        }
        std::visit([response](const auto& result) { SetResponseError(result, response); }, outcome);
        done();
      });
}

void HandleSplitRegion(node::Node& node, const SplitRegionRequest& request,
                       SplitRegionResponse* response, Done done) {
  auto respond = [response, done = std::move(done)](const store::SplitOutcome& outcome) mutable {
    if (const auto* new_regions = std::get_if<std::vector<store::Region>>(&outcome)) {
      for (const store::Region& new_region : *new_regions)
        response->add_region_ids(new_region.id.value());
    } else if (const auto* error = std::get_if<store::RegionError>(&outcome)) {
      SetResponseError(*error, response);
    } else {
      SetResponseError(std::get<Status>(outcome), response);
    }
    done();
  };
  const store::RequestHeader header{.region = RegionId(request.region_id())};
  if (!request.has_key()) return node.splitter().SplitInHalf(header, std::move(respond));
  if (Status status = CheckSplitKeys(std::vector{request.key()}); !status.ok()) {
    return respond(std::move(status));
  }
  if (node.identity().api == codec::ApiVersion::kV2 && codec::IsRawBoundary(request.key())) {
    return respond(Status(Code::kFailedPrecondition,
                          "clients of this cluster could not decode that region boundary: name the "
                          "keyspace (--keyspace)"));
  }
  node.splitter().SplitIfAligned(header, request.key(), std::move(respond));
}

}  // namespace

void RegisterNodeCalls(node::Node& node, Methods* methods) {
  methods->Handle<StatusRequest, StatusResponse>(
      "/rutile.Node/Status",
      [&node](const StatusRequest& request, StatusResponse* response, Done done) {
        node.CollectStatus(
            [response, done = std::move(done)](std::string json) mutable {
              response->set_json(std::move(json));
              done();
            },
            {.is_brief = request.brief(), .region = RegionId(request.region_id())});
      });
  methods->Handle<ListRegionsRequest, ListRegionsResponse>(
      "/rutile.Node/ListRegions",
      [&node](const ListRegionsRequest& request, ListRegionsResponse* response, Done done) {
        ListRegions(node.placement(), request, response);
        done();
      });
  methods->HandleWith("/rutile.Node/ChangeMembers", HandleChangeMembers, node);
  methods->HandleWith("/rutile.Node/SplitRegion", HandleSplitRegion, node);
  methods->Handle<TransferLeadershipRequest, TransferLeadershipResponse>(
      "/rutile.Node/TransferLeadership",
      [&node](const TransferLeadershipRequest& request, TransferLeadershipResponse* /*response*/,
              Done done) {
        node.TransferLeadership(RegionId(request.region_id()), PeerId(request.peer_id()));
        done();
      });
}

}  // namespace rutile::rpc
