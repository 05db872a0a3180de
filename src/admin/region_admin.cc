#include "admin/region_admin.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <iterator>
#include <optional>
#include <set>
#include <utility>

#include "job/retry.h"
#include "proto/pdpb.pb.h"
#include "store/region/region.h"

namespace rutile::admin {
namespace {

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
void UpdateLeaderView(RegionId region, const Member& node,
                      std::optional<RegionAdmin::View>* found) {
  for (const node::ListedReplica& replica : node.status.value().replicas) {
    if (replica.region != region || !IsLeader(replica) ||
        (*found && (*found)->term >= replica.term))
      continue;
    *found = {.leader_address = node.address,
              .leader = replica.peer,
              .term = replica.term,
              .members = replica.members};
  }
}

}  // namespace

const node::ListedPeer* RegionAdmin::View::Find(PeerId peer) const {
  const auto found = std::ranges::find(members, peer, &node::ListedPeer::peer);
  return found == members.end() ? nullptr : &*found;
}

template <class Response>
Result<Response> RegionAdmin::CallLeader(const View& view, const char* method,
                                         const transport::Message& request) {
  return cluster_.CallNodes<Response>({view.leader_address}, method, request, kCallTimeout).front();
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
  std::vector<std::string> to_query = members_.endpoints();
  while (!to_query.empty()) {
    queried.insert(to_query.begin(), to_query.end());
    std::set<std::string> named;
    for (const Member& node :
         members_.Fetch(to_query, kCallTimeout, {.is_brief = true, .region = region_})) {
      if (const Status error = node.status.status(); !error.ok()) {
        // Another cluster ends the command, but only if no node of this one is left.
        const bool is_stray = has_any_responded && node.is_foreign;
        const bool hides_denial = client::IsDenial(last) && IsUnreachable(error);
        if (!is_stray && !hides_denial && !client::IsOtherCluster(last)) last = error;
        all_responded = false;
        continue;
      }
      last = Status(Code::kUnavailable, "region " + ToString(region_) + " has no leader");
      const node::NodeStatus& status = node.status.value();
      has_any_responded |= cluster_.Accept(status.cluster.value());
      for (const node::ListedMember& member : status.members) named.insert(member.address);
      UpdateLeaderView(region_, node, &found);
      is_known = is_known ||
                 std::ranges::count(status.replicas, region_, &node::ListedReplica::region) > 0;
    }
    // One of these forwards the calls if this machine cannot reach the leader.
    if (!named.empty())
      cluster_.environment().cluster.known->SetMembers({named.begin(), named.end()});
    to_query.clear();
    std::ranges::set_difference(named, queried, std::back_inserter(to_query));
  }
  if (found) return *std::move(found);
  is_region_missing_ = all_responded && !is_known;
  if (!is_region_missing_) return last;
  return last.WithMessage(std::string(last.message()) + ": no node has a replica of it");
}

Result<PeerId> RegionAdmin::AllocatePeerId() {
  while (true) {
    const auto response = cluster_.CallPlacementLeader<pdpb::AllocIDResponse>(
        "/pdpb.PD/AllocID", pdpb::AllocIDRequest());
    if (response.ok() && response.value().id() != 0) return PeerId(response.value().id());
    RUTILE_RETURN_IF_ERROR(
        BackOff(response.ok() ? Status(Code::kUnavailable, "placement did not allocate an id")
                              : response.status()));
  }
}

Status RegionAdmin::BackOff(const Status& why) const {
  if (cluster_.Now() > deadline_ || is_region_missing_ || job::EndsJob(why) ||
      job::NeedsRutile(why))
    return why;
  return cluster_.process().Sleep(kRetryInterval);
}

// Each iteration checks the goal first, so a change whose response was lost is not proposed again.
// The goal is also checked once more after a rejection, because the change may have been applied
// between the check and the request.
Status RegionAdmin::ChangeMembers(const Steps& steps, const Goal& reached) {
  rutile::ChangeMembersRequest request;
  request.set_region_id(region_.value());
  request.mutable_steps()->Add(steps.begin(), steps.end());
  request.set_force(options_.is_forced);
  request.set_is_part_of_move(is_moving_);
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
  options_.on_progress(
      fmt::format("adding peer {} on store {}", ToString(*added), ToString(store)));
  const auto is_member = [&](const View& view) { return view.Find(*added) != nullptr; };
  RUTILE_RETURN_IF_ERROR(ChangeMembers({Step(MemberStep::ADD_LEARNER, *added, store)}, is_member));
  if (learner) return {};
  return Promote({Step(MemberStep::PROMOTE, *added)}, *added);
}

Status RegionAdmin::Promote(const Steps& steps, PeerId learner) {
  options_.on_progress(fmt::format("waiting for peer {} to catch up", ToString(learner)));
  return ChangeMembers(steps, [learner](const View& view) {
    const node::ListedPeer* member = view.Find(learner);
    return member != nullptr && member->is_voter();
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
  options_.on_progress(fmt::format("removing peer {}", ToString(peer)));
  return ChangeMembers({Step(MemberStep::REMOVE, peer)},
                       [peer](const View& now) { return now.Find(peer) == nullptr; });
}

Status RegionAdmin::MovePeer(PeerId peer, StoreId to) {
  RUTILE_ASSIGN_OR_RETURN(const View view, FetchViewWith(peer));
  const node::ListedPeer* member = view.Find(peer);
  const bool learner = member->is_learner();
  PeerId added;
  is_moving_ = true;
  const Status addition = AddPeer(to, /*learner=*/true, &added);
  is_moving_ = false;
  RUTILE_RETURN_IF_ERROR(addition);
  if (learner) return RemovePeer(peer);
  // Promote and remove in one joint change, so that fault tolerance never drops in between.
  RUTILE_RETURN_IF_ERROR(
      Promote({Step(MemberStep::PROMOTE, added), Step(MemberStep::REMOVE, peer)}, added));
  options_.on_progress(fmt::format("peer {} is removed", ToString(peer)));
  return {};
}

Status RegionAdmin::RebuildPeer(PeerId peer) {
  RUTILE_ASSIGN_OR_RETURN(const View view, FetchViewWith(peer));
  const node::ListedPeer* member = view.Find(peer);
  const StoreId store = member->store;
  const bool learner = member->is_learner();
  RUTILE_RETURN_IF_ERROR(Remove(peer));
  if (region_ == store::kPlacementRegion) return AwaitPlacementPeer(view, peer);
  PeerId added;
  if (Status status = AddPeer(store, /*learner=*/true, &added); !status.ok()) {
    // The balancer may have repaired the region first. Its peer is just as new.
    const Result<View> now = FetchView();
    if (!now.ok()) return status;
    const auto repaired = std::ranges::find(now.value().members, store, &node::ListedPeer::store);
    if (repaired == now.value().members.end() || repaired->peer == peer) return status;
    added = repaired->peer;
  }
  if (learner) return {};
  return Promote({Step(MemberStep::PROMOTE, added)}, added);
}

Status RegionAdmin::AwaitPlacementPeer(const View& before, PeerId peer) {
  const StoreId store = before.Find(peer)->store;
  const auto voters_of = [](const View& view) {
    return std::ranges::count_if(view.members, &node::ListedPeer::is_voter);
  };
  // Placement may promote another node's learner instead, and it avoids an even number of voters.
  const auto wanted =
      std::min<std::ptrdiff_t>(voters_of(before), before.members.size() < 3 ? 1 : 3);
  const std::string what = "placement to add a new peer on store " + ToString(store);
  options_.on_progress(fmt::format("waiting for {}", what));
  while (true) {
    RUTILE_ASSIGN_OR_RETURN(const View view, AwaitView());
    const bool is_added = std::ranges::count(view.members, store, &node::ListedPeer::store) > 0;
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
  options_.on_progress(fmt::format("the regions are now, in the order of keys: {}", id_list));
  return {};
}

Status RegionAdmin::TransferLeader(PeerId peer) {
  rutile::TransferLeadershipRequest request;
  request.set_region_id(region_.value());
  request.set_peer_id(peer.value());
  while (true) {
    RUTILE_ASSIGN_OR_RETURN(const View view, AwaitView());
    if (view.leader == peer) return {};
    const node::ListedPeer* member = view.Find(peer);
    if (member == nullptr || member->is_learner()) {
      return Status(Code::kFailedPrecondition,
                    "peer " + ToString(peer) + " is not a voter of region " + ToString(region_));
    }
    const auto sent =
        CallLeader<TransferLeadershipResponse>(view, "/rutile.Node/TransferLeadership", request);
    const Status late(Code::kDeadlineExceeded, "peer " + ToString(peer) + " is not the leader yet");
    RUTILE_RETURN_IF_ERROR(BackOff(sent.ok() ? late : sent.status()));
  }
}

}  // namespace rutile::admin
