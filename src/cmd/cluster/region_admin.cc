#include "cmd/cluster/region_admin.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cstdio>
#include <iterator>
#include <nlohmann/json.hpp>
#include <optional>
#include <set>
#include <thread>
#include <utility>

#include "base/json.h"
#include "cmd/cluster/node_status.h"
#include "job/retry.h"
#include "proto/pdpb.pb.h"
#include "store/region/region.h"

namespace rutile::cmd {
namespace {

using Json = nlohmann::json;

constexpr Duration kCallTimeout = Seconds(5);
constexpr Duration kRetryInterval = Milliseconds(200);

MemberStep Step(MemberStep::Kind kind, PeerId peer, StoreId store = {}) {
  MemberStep step;
  step.set_kind(kind);
  step.set_peer_id(peer.value());
  step.set_store_id(store.value());
  return step;
}

// Updates `*found` if the node's status shows it as the region's leader in a higher term.
void UpdateLeaderView(RegionId region, const std::string& address, const Json& status,
                      std::optional<RegionAdmin::View>* found) {
  for (const Json& replica : status["replicas"]) {
    const Term term(replica["term"].get<std::uint64_t>());
    if (replica["region"].get<std::uint64_t>() != region.value() || replica["role"] != "leader" ||
        (*found && (*found)->term >= term)) {
      continue;
    }
    RegionAdmin::View view{.leader_address = address, .term = term};
    view.leader = PeerId(replica["peer"].get<std::uint64_t>());
    for (const Json& member : replica["members"]) {
      view.members.push_back({.peer = PeerId(member["peer"].get<std::uint64_t>()),
                              .store = StoreId(member["store"].get<std::uint64_t>()),
                              .role = member["role"].get<std::string>()});
    }
    *found = std::move(view);
  }
}

}  // namespace

const RegionAdmin::Member* RegionAdmin::View::Find(PeerId peer) const {
  const auto found = std::ranges::find(members, peer, &Member::peer);
  return found == members.end() ? nullptr : &*found;
}

template <class Response>
Result<Response> RegionAdmin::CallLeader(const View& view, const char* method,
                                         const transport::Message& request) {
  return session_.CallNodes<Response>({view.leader_address}, method, request, kCallTimeout).front();
}

Result<RegionAdmin::View> RegionAdmin::AwaitView() {
  while (true) {
    Result<View> view = FetchView();
    if (view.ok()) return view;
    RUTILE_RETURN_IF_ERROR(BackOff(view.status()));
  }
}

Result<RegionAdmin::View> RegionAdmin::FetchView() {
  Status last(Code::kUnavailable, "no node answered");
  std::optional<View> found;
  bool is_known = false;
  bool all_responded = true, has_any_responded = false;
  std::set<std::string> queried;
  std::vector<std::string> to_query = session_.flags().EndpointList();
  while (!to_query.empty()) {
    queried.insert(to_query.begin(), to_query.end());
    const std::vector<Result<std::string>> statuses =
        FetchNodeStatuses(session_, to_query, kCallTimeout, {.is_brief = true, .region = region_});
    std::set<std::string> named;
    for (std::size_t i = 0; i < statuses.size(); ++i) {
      if (!statuses[i].ok()) {
        // Another cluster ends the command, but only if no node of this one is left.
        const bool is_stray = has_any_responded && client::IsOtherCluster(statuses[i].status());
        const bool hides_denial = client::IsDenial(last) && IsUnreachable(statuses[i].status());
        if (!is_stray && !hides_denial && !client::IsOtherCluster(last))
          last = statuses[i].status();
        all_responded = false;
        continue;
      }
      last = Status(Code::kUnavailable, "region " + ToString(region_) + " has no leader");
      const Json status = ParseJson<Json>(statuses[i].value());
      has_any_responded |= session_.Accept(status["cluster_id"]);
      for (const Json& member : status["members"]) named.insert(member.value("address", ""));
      UpdateLeaderView(region_, to_query[i], status, &found);
      is_known = is_known || std::ranges::any_of(status["replicas"], [&](const Json& replica) {
                   return replica["region"].get<std::uint64_t>() == region_.value();
                 });
    }
    // One of these forwards the calls if this machine cannot reach the leader.
    if (!named.empty())
      session_.environment().cluster.known->SetMembers({named.begin(), named.end()});
    to_query.clear();
    std::ranges::set_difference(named, queried, std::back_inserter(to_query));
  }
  if (found) return *std::move(found);
  is_region_missing_ = all_responded && !is_known;
  if (!is_region_missing_) return last;
  return Status(last.code(), std::string(last.message()) + ": no node has a replica of it");
}

Result<PeerId> RegionAdmin::AllocatePeerId() {
  while (true) {
    const auto response =
        session_.CallPlacement<pdpb::AllocIDResponse>("/pdpb.PD/AllocID", pdpb::AllocIDRequest());
    if (response.ok() && response.value().id() != 0) return PeerId(response.value().id());
    RUTILE_RETURN_IF_ERROR(
        BackOff(response.ok() ? Status(Code::kUnavailable, "placement did not allocate an id")
                              : response.status()));
  }
}

Status RegionAdmin::BackOff(const Status& why) const {
  if (session_.Now() > deadline_ || is_region_missing_ || job::EndsJob(why) ||
      job::NeedsRutile(why))
    return why;
  std::this_thread::sleep_for(kRetryInterval);
  return {};
}

// Each iteration checks the goal first, so a change whose response was lost is not proposed again.
// The goal is also checked once more after a rejection, because the change may have been applied
// between the check and the request.
Status RegionAdmin::ChangeMembers(const Steps& steps, const Goal& reached) {
  rutile::ChangeMembersRequest request;
  request.set_region_id(region_.value());
  request.mutable_steps()->Add(steps.begin(), steps.end());
  Status rejection;
  while (true) {
    const Result<View> view = AwaitView();
    if (view.ok() && reached(view.value())) return {};
    if (!rejection.ok()) return rejection;
    RUTILE_RETURN_IF_ERROR(view.status());
    const auto response =
        CallLeader<ChangeMembersResponse>(view.value(), "/rutile.Node/ChangeMembers", request);
    if (response.ok() && response.value().error().empty()) continue;
    const Status error = response.ok() ? Status(Code::kFailedPrecondition, response.value().error())
                                       : response.status();
    if (response.ok() && !response.value().try_again() && !response.value().undetermined()) {
      rejection = error;
    } else {
      RUTILE_RETURN_IF_ERROR(BackOff(error));
    }
  }
}

Status RegionAdmin::CheckMembersMayChange() const {
  if (region_ != store::kPlacementRegion) return {};
  return Status(Code::kFailedPrecondition,
                "region 1 keeps the members that the cluster chooses for placement; "
                "`rutile region rebuild-peer` replaces one of its replicas");
}

Status RegionAdmin::AddPeer(StoreId store, bool learner, PeerId* added) {
  RUTILE_RETURN_IF_ERROR(CheckMembersMayChange());
  RUTILE_RETURN_IF_ERROR(FetchView().status());
  RUTILE_ASSIGN_OR_RETURN(*added, AllocatePeerId());
  std::fprintf(progress_, "adding peer %s on store %s\n", ToString(*added).c_str(),
               ToString(store).c_str());
  const auto is_member = [&](const View& view) { return view.Find(*added) != nullptr; };
  RUTILE_RETURN_IF_ERROR(ChangeMembers({Step(MemberStep::ADD_LEARNER, *added, store)}, is_member));
  if (learner) return {};
  return Promote({Step(MemberStep::PROMOTE, *added)}, *added);
}

Status RegionAdmin::Promote(const Steps& steps, PeerId learner) {
  std::fprintf(progress_, "waiting for peer %s to catch up\n", ToString(learner).c_str());
  return ChangeMembers(steps, [learner](const View& view) {
    const Member* member = view.Find(learner);
    return member != nullptr && member->role == "voter";
  });
}

Status RegionAdmin::RemovePeer(PeerId peer) {
  RUTILE_RETURN_IF_ERROR(CheckMembersMayChange());
  return Remove(peer);
}

Result<RegionAdmin::View> RegionAdmin::FetchViewWith(PeerId peer) {
  Result<View> view = FetchView();
  if (!view.ok() || view.value().Find(peer) != nullptr) return view;
  return Status(Code::kFailedPrecondition,
                "region " + ToString(region_) + " has no peer " + ToString(peer));
}

Status RegionAdmin::Remove(PeerId peer) {
  RUTILE_RETURN_IF_ERROR(FetchViewWith(peer).status());
  std::fprintf(progress_, "removing peer %s\n", ToString(peer).c_str());
  return ChangeMembers({Step(MemberStep::REMOVE, peer)},
                       [peer](const View& now) { return now.Find(peer) == nullptr; });
}

Status RegionAdmin::MovePeer(PeerId peer, StoreId to) {
  RUTILE_ASSIGN_OR_RETURN(const View view, FetchViewWith(peer));
  const Member* member = view.Find(peer);
  const bool learner = member->role == "learner";
  PeerId added;
  RUTILE_RETURN_IF_ERROR(AddPeer(to, /*learner=*/true, &added));
  if (learner) return RemovePeer(peer);
  // Promote and remove in one joint change, so that fault tolerance never drops in between.
  RUTILE_RETURN_IF_ERROR(
      Promote({Step(MemberStep::PROMOTE, added), Step(MemberStep::REMOVE, peer)}, added));
  std::fprintf(progress_, "peer %s is removed\n", ToString(peer).c_str());
  return {};
}

Status RegionAdmin::RebuildPeer(PeerId peer) {
  RUTILE_ASSIGN_OR_RETURN(const View view, FetchViewWith(peer));
  const Member* member = view.Find(peer);
  const StoreId store = member->store;
  const bool learner = member->role == "learner";
  RUTILE_RETURN_IF_ERROR(Remove(peer));
  if (region_ == store::kPlacementRegion) return AwaitPlacementPeer(view, peer);
  PeerId added;
  if (Status status = AddPeer(store, /*learner=*/true, &added); !status.ok()) {
    // The balancer may have repaired the region first. Its peer is just as new.
    const Result<View> now = FetchView();
    if (!now.ok()) return status;
    const auto repaired = std::ranges::find(now.value().members, store, &Member::store);
    if (repaired == now.value().members.end() || repaired->peer == peer) return status;
    added = repaired->peer;
  }
  if (learner) return {};
  return Promote({Step(MemberStep::PROMOTE, added)}, added);
}

Status RegionAdmin::AwaitPlacementPeer(const View& before, PeerId peer) {
  const StoreId store = before.Find(peer)->store;
  const auto voters_of = [](const View& view) {
    return std::ranges::count(view.members, "voter", &Member::role);
  };
  // Placement may promote another node's learner instead, and it avoids an even number of voters.
  const auto wanted =
      std::min<std::ptrdiff_t>(voters_of(before), before.members.size() < 3 ? 1 : 3);
  const std::string what = "placement to add a new peer on store " + ToString(store);
  std::fprintf(progress_, "waiting for %s\n", what.c_str());
  while (true) {
    RUTILE_ASSIGN_OR_RETURN(const View view, AwaitView());
    const bool is_added = std::ranges::count(view.members, store, &Member::store) > 0;
    if (is_added && voters_of(view) >= wanted) return {};
    RUTILE_RETURN_IF_ERROR(BackOff(
        {Code::kDeadlineExceeded, "still waiting for " + what + "; check that its node is up"}));
  }
}

Status RegionAdmin::Split(const std::optional<std::string>& split_key,
                          std::vector<std::uint64_t>* regions) {
  rutile::SplitRegionRequest request;
  request.set_region_id(region_.value());
  if (split_key) request.set_key(*split_key);
  while (true) {
    RUTILE_ASSIGN_OR_RETURN(const View view, AwaitView());
    // Do not retry a failed call: it may have succeeded, and a retry would split the region again.
    RUTILE_ASSIGN_OR_RETURN(const auto response, CallLeader<SplitRegionResponse>(
                                                     view, "/rutile.Node/SplitRegion", request));
    regions->assign(response.region_ids().begin(), response.region_ids().end());
    if (response.error().empty()) break;
    const Status error(Code::kFailedPrecondition, response.error());
    RUTILE_RETURN_IF_ERROR(response.try_again() ? BackOff(error) : error);
  }
  const std::string id_list = fmt::to_string(fmt::join(*regions, ", "));
  std::fprintf(progress_, "the regions are now, in the order of keys: %s\n", id_list.c_str());
  return {};
}

Status RegionAdmin::TransferLeader(PeerId peer) {
  rutile::TransferLeadershipRequest request;
  request.set_region_id(region_.value());
  request.set_peer_id(peer.value());
  while (true) {
    RUTILE_ASSIGN_OR_RETURN(const View view, AwaitView());
    if (view.leader == peer) return {};
    const Member* member = view.Find(peer);
    if (member == nullptr || member->role == "learner") {
      return Status(Code::kFailedPrecondition,
                    "peer " + ToString(peer) + " is not a voter of region " + ToString(region_));
    }
    const auto sent =
        CallLeader<TransferLeadershipResponse>(view, "/rutile.Node/TransferLeadership", request);
    const Status late(Code::kDeadlineExceeded, "peer " + ToString(peer) + " is not the leader yet");
    RUTILE_RETURN_IF_ERROR(BackOff(sent.ok() ? late : sent.status()));
  }
}

}  // namespace rutile::cmd
