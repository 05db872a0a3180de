#include "node/health/region_survey.h"

#include <algorithm>

namespace rutile::node {
namespace {

// A smaller lag is normal under load, and counts only if the replica does not catch up in time.
constexpr std::uint64_t kMaxOrdinaryLag = 1000;

// Returns whether `peer` is a voter once any membership change in progress has completed.
bool WillVote(const store::Peer* peer) {
  return peer != nullptr &&
         (peer->role == store::PeerRole::kVoter || peer->role == store::PeerRole::kIncomingVoter);
}

// Returns whether the replica was removed or its range was taken over, without it knowing yet.
bool IsSuperseded(const store::ReplicaStatus& replica,
                  const std::optional<placement::Route>& route) {
  if (!route || !route->leader) return false;
  const store::Region& newer = route->region;
  if (newer.id != replica.region.id) return newer.epoch.version > replica.region.epoch.version;
  return newer.HasRemoved(replica.self);
}

// Returns whether the replica has become a voter by an entry that it has not applied yet.
bool WasPromoted(const store::ReplicaStatus& replica,
                 const std::optional<placement::Route>& route) {
  return route && route->region.epoch.conf_version > replica.region.epoch.conf_version &&
         route->region.id == replica.region.id && WillVote(route->region.FindPeer(replica.self));
}

}  // namespace

RegionLayout RegionLayout::Of(const store::Region& region, StoreId leader) {
  RegionLayout layout{.leader = leader};
  for (const store::Peer& peer : region.peers) {
    if (WillVote(&peer)) layout.voters.push_back(peer.store);
    const bool has_voted =
        peer.role != store::PeerRole::kLearner && peer.role != store::PeerRole::kIncomingVoter;
    if (has_voted) layout.outgoing.push_back(peer.store);
  }
  std::ranges::sort(layout.voters);
  std::ranges::sort(layout.outgoing);
  if (layout.outgoing == layout.voters) layout.outgoing.clear();
  return layout;
}

void RegionSurvey::AddReplica(const store::ReplicaStatus& replica, bool has_consistent_data,
                              const std::optional<placement::Route>& route, Instant now) {
  using Kind = Finding::Kind;
  const RegionId id = replica.region.id;
  // These two defects never occur in ordinary operation, so they are overdue immediately.
  if (!replica.poisoned.empty()) {
    return AddDefect(Kind::kPoisoned, self_, id, now - kGracePeriod, now);
  }
  if (replica.impaired_until) return AddDefect(Kind::kImpaired, self_, id, now - kGracePeriod, now);

  // A node serves placement's state from its own replica, even if that is a learner.
  const bool is_placement = id == store::kPlacementRegion;
  const store::Peer* peer = replica.region.FindPeer(replica.self);
  if (peer == nullptr) return;
  const bool is_leader = replica.role == raft::Role::kLeader;
  const bool votes = WillVote(peer) || WasPromoted(replica, route);
  if (!is_placement && !is_leader && (!votes || IsSuperseded(replica, route))) return;

  if (replica.leader.IsZero()) return AddDefect(Kind::kNoLeader, self_, id, now, now);
  if (!has_consistent_data) return AddDefect(Kind::kBehind, self_, id, now, now);
  CheckProgress(id, *peer, std::min(replica.applied, replica.durable), replica.committed, now);
  if (!is_leader) return;
  CheckFollowers(replica, now);
  const bool is_routed =
      route && route->region.id == id && route->leader && route->leader->id == replica.self;
  if (!is_placement && !is_routed) AddDefect(Kind::kStaleRoute, self_, id, now, now);
}

void RegionSurvey::CheckFollowers(const store::ReplicaStatus& leader, Instant now) {
  for (const raft::PeerStatus& follower : leader.peers) {
    const store::Peer* peer = leader.region.FindPeer(follower.id);
    if (follower.id == leader.self || !WillVote(peer)) continue;
    const bool lags = follower.match < leader.last;
    if (!follower.lately_active || (lags && follower.state != "replicate")) {
      AddDefect(Finding::Kind::kBehind, peer->store, leader.region.id, now, now);
    }
    CheckProgress(leader.region.id, *peer, follower.match, leader.last, now);
  }
}

void RegionSurvey::CheckProgress(RegionId region, const store::Peer& peer, Index reached,
                                 Index wanted, Instant now) {
  if (reached >= wanted) return;
  const GoalKey key(region, peer.id);
  const auto before = previous_.goals.find(key);
  const bool has_goal = before != previous_.goals.end();
  if (has_goal && reached < before->second.index) {
    current_.goals[key] = {
        .index = before->second.index, .since = before->second.since, .was_missed = true};
    return AddDefect(Finding::Kind::kBehind, peer.store, region, before->second.since, now);
  }
  current_.goals[key] = {.index = wanted, .since = now};
  const bool was_missed = has_goal && before->second.was_missed;
  if (was_missed && now - before->second.since >= kGracePeriod) {
    // The replica stays behind until it reaches a goal in time.
    return AddDefect(Finding::Kind::kBehind, peer.store, region, before->second.since, now);
  }
  const bool keeps_up = has_goal && !was_missed;
  if (!keeps_up && wanted.value() - reached.value() > kMaxOrdinaryLag) {
    // The replica is not known to have caught up, but the grace period starts with the new goal.
    findings_.try_emplace({Finding::Kind::kBehind, peer.store});
  }
}

void RegionSurvey::AddRoute(const placement::Route& route,
                            const std::optional<store::LeaseState>& lease, Instant now,
                            std::uint64_t wanted) {
  const store::Region& region = route.region;
  // A route without a leader is only what the node assumed when it started.
  if (!route.leader || !routed_to_) return;
  if (*routed_to_ < region.start_key) AddUnrouted(*routed_to_, region.start_key);
  routed_to_ = region.end_key;
  if (region.end_key.empty()) routed_to_.reset();
  RegionLayout layout = RegionLayout::Of(region, route.leader->store);
  layout.wanted = wanted;
  result_.layouts[std::move(layout)].Add(region.id);

  const store::Peer* peer = region.PeerOn(self_);
  if (!WillVote(peer)) return;
  if (!lease || lease->is_retired || lease->self != peer->id || lease->region->IsUninitialized()) {
    return AddDefect(Finding::Kind::kMissing, self_, region.id, now, now);
  }
  // AddReplica() reports a replica without a leader.
  if (route.leader->store != self_ || lease->leader.IsZero()) return;
  const bool matches = lease->is_leader && lease->region->start_key == region.start_key &&
                       lease->region->end_key == region.end_key &&
                       lease->region->epoch == region.epoch;
  if (!matches) AddDefect(Finding::Kind::kStaleRoute, self_, region.id, now, now);
}

void RegionSurvey::CheckLearners(const store::Region& region, const placement::Policy& policy) {
  std::size_t voters = 0, learners = 0;
  for (const placement::ReplicaRule& rule : policy) {
    (rule.role == placement::ReplicaRule::Role::kLearner ? learners : voters) += rule.count;
  }
  // A surplus voter counts as a learner, because it is a copy too and may be about to be demoted.
  const auto voting = static_cast<std::size_t>(
      std::ranges::count_if(region.peers, [](const store::Peer& peer) { return WillVote(&peer); }));
  if (region.peers.size() < std::min(voting, voters) + learners) {
    result_.lacking_learners.Add(region.id);
  }
}

void RegionSurvey::AddMissingPlacement(Instant now) {
  AddDefect(Finding::Kind::kMissing, self_, store::kPlacementRegion, now, now);
}

void RegionSurvey::AddDefect(Finding::Kind kind, StoreId store, RegionId region, Instant since,
                             Instant now) {
  const DefectKey key(kind, store, region);
  if (const auto before = previous_.defects.find(key); before != previous_.defects.end()) {
    since = std::min(since, before->second);
  }
  RegionSample& overdue = findings_[{kind, store}];
  const auto [defect, is_new] = current_.defects.try_emplace(key, since);
  const bool is_counted = !is_new && now - defect->second >= kGracePeriod;
  defect->second = std::min(defect->second, since);
  if (!is_counted && now - defect->second >= kGracePeriod) overdue.Add(region);
}

void RegionSurvey::AddUnrouted(const std::string& start, const std::string& end) {
  if (result_.unrouted_ranges++ > 0) return;
  result_.unrouted_start = start;
  result_.unrouted_end = end;
}

SurveyResult RegionSurvey::FinishPass() {
  if (routed_to_) AddUnrouted(*routed_to_, "");
  routed_to_ = "";
  for (auto& [key, regions] : findings_) {
    result_.findings.push_back(
        {.kind = key.first, .store = key.second, .overdue = std::move(regions)});
  }
  findings_.clear();
  previous_ = std::exchange(current_, {});
  return std::exchange(result_, {});
}

}  // namespace rutile::node
