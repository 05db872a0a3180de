#include "rpc/admin/node_service.h"

#include <fmt/core.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "codec/api_version.h"
#include "kv/split_keys.h"
#include "proto/rutile/node.pb.h"
#include "rpc/services/split_limits.h"
#include "store/admin/member_change.h"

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

}  // namespace

void NodeService::Register(Methods* methods) {
  methods->Handle<StatusRequest, StatusResponse>(
      "/rutile.Node/Status",
      [this](const StatusRequest& request, StatusResponse* response, Done done) {
        node_.CollectStatus(
            [response, done = std::move(done)](std::string json) mutable {
              response->set_json(std::move(json));
              done();
            },
            {.is_brief = request.brief(), .region = RegionId(request.region_id())});
      });
  methods->Handle<ChangeMembersRequest, ChangeMembersResponse>(
      "/rutile.Node/ChangeMembers",
      [this](const ChangeMembersRequest& request, ChangeMembersResponse* response, Done done) {
        ChangeMembers(request, response, std::move(done));
      });
  methods->Handle<SplitRegionRequest, SplitRegionResponse>(
      "/rutile.Node/SplitRegion",
      [this](const SplitRegionRequest& request, SplitRegionResponse* response, Done done) {
        SplitRegion(request, response, std::move(done));
      });
  methods->Handle<TransferLeadershipRequest, TransferLeadershipResponse>(
      "/rutile.Node/TransferLeadership",
      [this](const TransferLeadershipRequest& request, TransferLeadershipResponse* /*response*/,
             Done done) {
        node_.TransferLeadership(RegionId(request.region_id()), PeerId(request.peer_id()));
        done();
      });
}

void NodeService::ChangeMembers(const ChangeMembersRequest& request,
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
  std::vector<store::MemberStep> steps;
  for (const MemberStep& step : request.steps()) {
    steps.push_back(ToStep(step));
    if (step.kind() != MemberStep::ADD_LEARNER) continue;
    const auto stores = node_.placement().Stores();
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
  node_.store().ChangeMembers(
      {.region = RegionId(request.region_id())}, std::move(steps),
      [response, done = std::move(done)](const store::ChangeOutcome& outcome) mutable {
        std::visit([response](const auto& result) { SetResponseError(result, response); }, outcome);
        done();
      });
}

void NodeService::SplitRegion(const SplitRegionRequest& request, SplitRegionResponse* response,
                              Done done) {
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
  if (!request.has_key()) return node_.splitter().SplitInHalf(header, std::move(respond));
  if (Status status = CheckSplitKeys(std::vector{request.key()}); !status.ok()) {
    return respond(std::move(status));
  }
  // Clients would fail permanently next to a region boundary that they cannot decode.
  const bool is_encoded = node_.identity().api == codec::ApiVersion::kV2 ||
                          kv::NeedsEncodedSplitKeys(*node_.engine().GetSnapshot());
  if (kv::AlignSplitKey(request.key(), is_encoded) != request.key()) {
    return respond(Status(Code::kFailedPrecondition,
                          "clients of this cluster could not decode that region boundary: name the "
                          "keyspace (--keyspace), or give a transactional key (--txn)"));
  }
  node_.splitter().Split(header, {request.key()}, std::move(respond));
}

}  // namespace rutile::rpc
