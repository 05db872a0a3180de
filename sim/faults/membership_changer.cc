#include "sim/faults/membership_changer.h"

#include <algorithm>
#include <map>
#include <utility>
#include <variant>

#include "store/store.h"

namespace rutile::sim {
namespace {

using StepKind = store::MemberStep::Kind;

constexpr Duration kChangePollInterval = Milliseconds(100);
constexpr Duration kChangeTimeout = Seconds(3);
constexpr std::size_t kMaxVoters = 5;

std::size_t NodeOf(StoreId store) { return static_cast<std::size_t>(store.value()) - 1; }

}  // namespace

void MembershipChanger::Schedule(Duration delay, Task task) {
  world_.After(delay, [this, generation = generation_, task = std::move(task)]() mutable {
    if (generation == generation_) task();
  });
}

std::vector<store::LeaseState> MembershipChanger::Leaders() const {
  std::map<RegionId, store::LeaseState> found;
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (!cluster_.is_up(i)) continue;
    for (store::LeaseState& state : cluster_.node(i)->store().ListLeaseStates()) {
      if (!state.is_leader || state.region->id < store::kFirstUserRegion) continue;
      store::LeaseState& known = found[state.region->id];
      if (known.region == nullptr || known.term < state.term) known = std::move(state);
    }
  }
  std::vector<store::LeaseState> leaders;
  leaders.reserve(found.size());
  for (auto& [region, leader] : found) leaders.push_back(std::move(leader));
  return leaders;
}

std::optional<store::LeaseState> MembershipChanger::Leader(RegionId region) const {
  for (store::LeaseState& leader : Leaders()) {
    if (leader.region->id == region) return std::move(leader);
  }
  return std::nullopt;
}

std::uint64_t MembershipChanger::changes() const {
  std::uint64_t max_version = 1;  // The initial conf_version of a region.
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (!cluster_.is_up(i)) continue;
    const auto state = cluster_.node(i)->store().GetLeaseState(store::kFirstUserRegion);
    if (state) max_version = std::max(max_version, state->region->epoch.conf_version);
  }
  return max_version - 1;
}

// A node rejects a new replica on a store that, in its view of placement, is neither serving nor
// draining.
bool MembershipChanger::CanHostReplica(std::size_t node) const {
  if (!cluster_.has_joined(node) || cluster_.was_removed(node)) return false;
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (!cluster_.is_up(i)) continue;
    const auto state = cluster_.node(i)->placement().View()->StateOf(cluster_.store(node));
    if (!IsServing(state) && state != placement::StoreState::kDraining) return false;
  }
  return true;
}

// Returns whether, after these steps, the region has at most kMaxVoters or fewer voters than
// before, and survives the loss of all expendable nodes together, even if the balancer makes all of
// them voters to reach the replica count.
bool MembershipChanger::HasSafeVoters(const store::Region& region, const Steps& steps) const {
  std::size_t voters = 0, expendable = 0;
  for (const store::Peer& peer : region.peers) {
    const auto step = std::find_if(steps.begin(), steps.end(),
                                   [&](const auto& one) { return one.peer.id == peer.id; });
    const bool votes = step == steps.end() ? peer.role == store::PeerRole::kVoter
                                           : step->kind == StepKind::kPromote;
    if (!votes) continue;
    ++voters;
    if (expendable_.contains(NodeOf(peer.store))) ++expendable;
  }
  // Placement rules can give a region so many voters that no single change reaches the maximum.
  const auto before = std::ranges::count(region.peers, store::PeerRole::kVoter, &store::Peer::role);
  return (voters <= kMaxVoters || std::cmp_less(voters, before)) &&
         voters - expendable > expendable_.size();
}

std::vector<std::vector<MembershipChanger::Steps>> MembershipChanger::ValidChanges(
    const store::Region& region) const {
  Steps adds, promotes, demotes, removes_learner, removes_voter;
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (!CanHostReplica(i) || region.PeerOn(cluster_.store(i)) != nullptr) continue;
    adds.push_back({StepKind::kAddLearner, {.id = {}, .store = cluster_.store(i)}});
  }
  for (const store::Peer& peer : region.peers) {
    const bool learner = peer.role == store::PeerRole::kLearner;
    if (learner) promotes.push_back({StepKind::kPromote, {.id = peer.id}});
    if (!learner) demotes.push_back({StepKind::kDemote, {.id = peer.id}});
    (learner ? removes_learner : removes_voter).push_back({StepKind::kRemove, {.id = peer.id}});
  }
  std::vector<std::vector<Steps>> kinds;
  const auto kind = [&](const Steps& some, const Steps& others) {
    std::vector<Steps> valid;
    for (const store::MemberStep& one : some) {
      if (others.empty() && HasSafeVoters(region, {one})) valid.push_back({one});
      for (const store::MemberStep& other : others) {
        if (HasSafeVoters(region, {one, other})) valid.push_back({one, other});
      }
    }
    if (!valid.empty()) kinds.push_back(std::move(valid));
  };
  for (const Steps& single : {adds, promotes, demotes, removes_learner, removes_voter}) {
    kind(single, {});
  }
  // Changes of two steps use joint consensus. A kind is skipped if it has no first step.
  kind(promotes, removes_voter);
  kind(promotes, demotes);
  kind(adds, demotes);
  return kinds;
}

MembershipChanger::Steps MembershipChanger::Choose(const store::Region& region,
                                                   std::uint64_t number) const {
  if (region.joint) return {};
  const std::vector<std::vector<Steps>> kinds = ValidChanges(region);
  if (kinds.empty()) return {};
  const std::vector<Steps>& kind = kinds[number % kinds.size()];
  return kind[number / 8 % kind.size()];
}

void MembershipChanger::ChangeMembers(std::uint64_t choice, Duration span) {
  TryChange(choice, world_.Now() + std::max(span, kChangeTimeout));
}

void MembershipChanger::TryChange(std::uint64_t choice, Duration until) {
  if (world_.Now() > until) return;
  const std::vector<store::LeaseState> leaders = Leaders();
  const auto retry = [this, choice, until] { TryChange(choice, until); };
  if (leaders.empty()) return Schedule(kChangePollInterval, retry);
  const store::LeaseState& leader = leaders[choice / 64 % leaders.size()];
  Steps steps = Choose(*leader.region, choice);
  if (steps.empty()) return Schedule(kChangePollInterval, retry);
  // One in three additions of a learner continues as a complete move of a replica.
  const bool adds = steps.size() == 1 && steps.front().kind == StepKind::kAddLearner;
  if (adds && choice % 3 == 0) {
    MoveReplica(leader.region->id, choice, steps.front().peer.store, until + kChangeTimeout);
  }
  AwaitChange(choice, until, Propose(leader, std::move(steps)));
}

void MembershipChanger::AwaitChange(std::uint64_t choice, Duration until, const Outcome& result) {
  Schedule(kChangePollInterval, [this, choice, until, result] {
    if (!*result) {
      if (world_.Now() <= until) AwaitChange(choice, until, result);
    } else if (!**result) {
      TryChange(choice + 11, until);  // Try a change of a different kind.
    }
  });
}

MembershipChanger::Outcome MembershipChanger::Propose(const store::LeaseState& leader,
                                                      Steps steps) {
  // The response may arrive late, even after this object is destroyed.
  auto result = std::make_shared<std::optional<bool>>();
  // At most one of the steps adds a peer.
  const auto adds = std::ranges::find(steps, StepKind::kAddLearner, &store::MemberStep::kind);
  placement::Placement* const placement = cluster_.AnyPlacement();
  if (adds == steps.end() || placement == nullptr) {
    Send(leader, std::move(steps), result);
    return result;
  }
  const auto position = static_cast<std::size_t>(adds - steps.begin());
  placement->NewIds(1, [=, this](const Result<std::uint64_t>& id) mutable {
    if (!id.ok()) {
      *result = false;
      return;
    }
    steps[position].peer.id = PeerId(id.value());
    Schedule(Duration(0), [=, this] { Send(leader, steps, result); });
  });
  return result;
}

void MembershipChanger::Send(const store::LeaseState& leader, Steps steps, const Outcome& result) {
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (!cluster_.is_up(i)) continue;
    store::Store& store = cluster_.node(i)->store();
    const auto own = store.GetLeaseState(leader.region->id);
    if (!own || own->self != leader.self) continue;
    const store::RequestHeader header{.region = leader.region->id, .epoch = leader.region->epoch};
    return store.ChangeMembers(header, std::move(steps),
                               [result](const store::ChangeOutcome& outcome) {
                                 const auto* status = std::get_if<Status>(&outcome);
                                 *result = status != nullptr && status->ok();
                               });
  }
  *result = false;
}

void MembershipChanger::MoveReplica(RegionId region, std::uint64_t choice, StoreId to,
                                    Duration until) {
  if (world_.Now() > until) return;
  Schedule(kChangePollInterval, [this, region, choice, to, until] {
    const auto leader = Leader(region);
    const store::Peer* peer = leader ? leader->region->PeerOn(to) : nullptr;
    if (peer != nullptr && peer->role != store::PeerRole::kLearner) return;
    if (peer != nullptr && !leader->region->joint) {
      std::vector<Steps> exchanges;
      for (const store::Peer& voter : leader->region->peers) {
        if (voter.role == store::PeerRole::kLearner) continue;
        Steps steps = {{StepKind::kPromote, {.id = peer->id}},
                       {StepKind::kRemove, {.id = voter.id}}};
        if (HasSafeVoters(*leader->region, steps)) exchanges.push_back(std::move(steps));
      }
      if (!exchanges.empty()) Propose(*leader, exchanges[choice / 8 % exchanges.size()]);
    }
    MoveReplica(region, choice, to, until);
  });
}

void MembershipChanger::Transfer(std::uint64_t preferred_node) {
  if (const auto leader = Leader()) StartTransfer(*leader, preferred_node);
}

void MembershipChanger::StartTransfer(const store::LeaseState& leader,
                                      std::uint64_t preferred_node) {
  std::vector<store::Peer> others;
  for (const store::Peer& peer : leader.region->peers) {
    if (peer.id != leader.self && peer.role == store::PeerRole::kVoter) others.push_back(peer);
  }
  if (others.empty()) return;
  const auto preferred = std::ranges::find_if(others, [&](const store::Peer& peer) {
    return NodeOf(peer.store) == preferred_node % cluster_.size();
  });
  const store::Peer& to =
      preferred != others.end() ? *preferred : others[preferred_node % others.size()];
  const store::Peer* self = leader.region->FindPeer(leader.self);
  if (self == nullptr || !cluster_.is_up(NodeOf(self->store))) return;
  cluster_.node(NodeOf(self->store))->TransferLeadership(leader.region->id, to.id);
  AwaitTransfer(to.id, leader.term, world_.Now() + kChangeTimeout);
}

void MembershipChanger::AwaitTransfer(PeerId to, Term after, Duration until) {
  Schedule(kChangePollInterval / 5, [this, to, after, until] {
    const auto leader = Leader();
    if (!leader || leader->term <= after) {
      if (world_.Now() <= until) AwaitTransfer(to, after, until);
    } else if (leader->self == to) {
      ++transfers_;
    }
  });
}

void MembershipChanger::ForceChangeAndTransfer(const std::set<std::size_t>& absent) {
  Stop();
  absent_ = absent;
  RetryChangeAndTransfer(0, changes(), transfers());
}

void MembershipChanger::RetryChangeAndTransfer(std::uint64_t attempt, std::uint64_t changes,
                                               std::uint64_t transfers) {
  const bool changed = this->changes() > changes, transferred = this->transfers() > transfers;
  if (changed && transferred) return;
  const auto leader = Leader();
  if (leader && !leader->region->joint) {
    Steps steps = changed ? Steps() : Choose(*leader->region, attempt);
    if (changed) {
      ForceTransfer(*leader, attempt);
    } else if (!steps.empty()) {
      Propose(*leader, std::move(steps));
    }
  }
  Schedule(Milliseconds(500),
           [=, this] { RetryChangeAndTransfer(attempt + 1, changes, transfers); });
}

void MembershipChanger::ForceTransfer(const store::LeaseState& leader, std::uint64_t attempt) {
  std::vector<store::Peer> voters, learners;
  std::vector<std::size_t> free;
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    const store::Peer* peer = leader.region->PeerOn(cluster_.store(i));
    if (absent_.contains(i) || (peer != nullptr && peer->id == leader.self)) continue;
    if (peer == nullptr) {
      if (CanHostReplica(i)) free.push_back(i);
    } else {
      (peer->role == store::PeerRole::kLearner ? learners : voters).push_back(*peer);
    }
  }
  if (!voters.empty()) return StartTransfer(leader, NodeOf(voters[attempt % voters.size()].store));
  if (!learners.empty()) {
    Propose(leader, {{StepKind::kPromote, {.id = learners[attempt % learners.size()].id}}});
  } else if (!free.empty()) {
    const StoreId store = cluster_.store(free[attempt % free.size()]);
    Propose(leader, {{StepKind::kAddLearner, {.id = {}, .store = store}}});
  }
}

}  // namespace rutile::sim
