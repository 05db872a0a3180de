#include "sim/faults/membership_changer.h"

#include <algorithm>
#include <map>
#include <utility>
#include <variant>

namespace rutile::sim {
namespace {

using StepKind = store::MemberStep::Kind;

constexpr Duration kLookAgain = Milliseconds(100);
constexpr Duration kChangePatience = Seconds(3);
constexpr std::size_t kMaxVoters = 5;

std::size_t NodeOf(StoreId store) { return static_cast<std::size_t>(store.value()) - 1; }

}  // namespace

void Operator::Later(Duration delay, Task task) {
  world_.After(delay, [this, round = round_, task = std::move(task)]() mutable {
    if (round == round_) task();
  });
}

std::vector<store::GateState> Operator::Leaders() const {
  std::map<RegionId, store::GateState> found;
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (!cluster_.is_up(i)) continue;
    for (store::GateState& gate : cluster_.node(i)->store().Gates()) {
      if (!gate.is_leader || gate.region->id < store::kFirstUserRegion) continue;
      store::GateState& known = found[gate.region->id];
      if (known.region == nullptr || known.term < gate.term) known = std::move(gate);
    }
  }
  std::vector<store::GateState> leaders;
  leaders.reserve(found.size());
  for (auto& [region, gate] : found) leaders.push_back(std::move(gate));
  return leaders;
}

std::optional<store::GateState> Operator::Leader(RegionId region) const {
  for (store::GateState& gate : Leaders()) {
    if (gate.region->id == region) return std::move(gate);
  }
  return std::nullopt;
}

std::uint64_t Operator::changes() const {
  std::uint64_t most = 1;  // What a region begins with.
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (!cluster_.is_up(i)) continue;
    const auto gate = cluster_.node(i)->store().Gate(store::kFirstUserRegion);
    if (gate) most = std::max(most, gate->region->epoch.conf_version);
  }
  return most - 1;
}

// Nodes refuse others, as far as they know what is to become of them.
bool Operator::MayTake(std::size_t node) const {
  if (!cluster_.has_joined(node) || cluster_.was_removed(node)) return false;
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (!cluster_.is_up(i)) continue;
    const auto state = cluster_.node(i)->placement().View()->StateOf(cluster_.store(node));
    if (!Serves(state) && state != placement::StoreState::kDraining) return false;
  }
  return true;
}

// Whether, after these steps, the data can do without all fragile nodes at once, even if the
// cluster makes voters of them all to have its replicas.
bool Operator::MayVote(const store::Region& region, const Steps& steps) const {
  std::size_t voters = 0, fragile = 0;
  for (const store::Peer& peer : region.peers) {
    const auto step = std::find_if(steps.begin(), steps.end(),
                                   [&](const auto& one) { return one.peer.id == peer.id; });
    const bool votes = step == steps.end() ? peer.role == store::PeerRole::kVoter
                                           : step->kind == StepKind::kPromote;
    if (!votes) continue;
    ++voters;
    if (fragile_.contains(NodeOf(peer.store))) ++fragile;
  }
  return voters <= kMaxVoters && voters - fragile > fragile_.size();
}

std::vector<std::vector<Operator::Steps>> Operator::Sensible(const store::Region& region) const {
  Steps adds, promotes, demotes, removes_learner, removes_voter;
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (!MayTake(i) || region.PeerOn(cluster_.store(i)) != nullptr) continue;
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
    std::vector<Steps> sensible;
    for (const store::MemberStep& one : some) {
      if (others.empty() && MayVote(region, {one})) sensible.push_back({one});
      for (const store::MemberStep& other : others) {
        if (MayVote(region, {one, other})) sensible.push_back({one, other});
      }
    }
    if (!sensible.empty()) kinds.push_back(std::move(sensible));
  };
  for (const Steps& single : {adds, promotes, demotes, removes_learner, removes_voter}) {
    kind(single, {});
  }
  // Several at once are joint configurations. Without the first half they are none.
  kind(promotes, removes_voter);
  kind(promotes, demotes);
  kind(adds, demotes);
  return kinds;
}

Operator::Steps Operator::Choose(const store::Region& region, std::uint64_t number) const {
  if (region.joint) return {};
  const std::vector<std::vector<Steps>> kinds = Sensible(region);
  if (kinds.empty()) return {};
  const std::vector<Steps>& kind = kinds[number % kinds.size()];
  return kind[number / 8 % kind.size()];
}

void Operator::ChangeMembers(std::uint64_t choice, Duration span) {
  TryChange(choice, world_.Now() + std::max(span, kChangePatience));
}

void Operator::TryChange(std::uint64_t choice, Duration until) {
  if (world_.Now() > until) return;
  const std::vector<store::GateState> leaders = Leaders();
  const auto again = [this, choice, until] { TryChange(choice, until); };
  if (leaders.empty()) return Later(kLookAgain, again);
  const store::GateState& gate = leaders[choice / 64 % leaders.size()];
  Steps steps = Choose(*gate.region, choice);
  if (steps.empty()) return Later(kLookAgain, again);
  // Every third one that adds a replica is a move from one node to another, as a whole.
  const bool adds = steps.size() == 1 && steps.front().kind == StepKind::kAddLearner;
  if (adds && choice % 3 == 0) {
    Move(gate.region->id, choice, steps.front().peer.store, until + kChangePatience);
  }
  AwaitChange(choice, until, Propose(gate, std::move(steps)));
}

void Operator::AwaitChange(std::uint64_t choice, Duration until, const Answer& answer) {
  Later(kLookAgain, [this, choice, until, answer] {
    if (!*answer) {
      if (world_.Now() <= until) AwaitChange(choice, until, answer);
    } else if (!**answer) {
      TryChange(choice + 11, until);  // Another of another kind.
    }
  });
}

Operator::Answer Operator::Propose(const store::GateState& gate, Steps steps) {
  // The answer may come late, even when this is gone.
  auto answer = std::make_shared<std::optional<bool>>();
  // At most one of them adds a peer.
  const auto adds = std::ranges::find(steps, StepKind::kAddLearner, &store::MemberStep::kind);
  placement::Placement* const placement = cluster_.AnyPlacement();
  if (adds == steps.end() || placement == nullptr) {
    Send(gate, std::move(steps), answer);
    return answer;
  }
  const auto place = static_cast<std::size_t>(adds - steps.begin());
  placement->NewIds(1, [=, this](const Result<std::uint64_t>& id) mutable {
    if (!id.ok()) {
      *answer = false;
      return;
    }
    steps[place].peer.id = PeerId(id.value());
    Later(Duration(0), [=, this] { Send(gate, steps, answer); });
  });
  return answer;
}

void Operator::Send(const store::GateState& gate, Steps steps, const Answer& answer) {
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (!cluster_.is_up(i)) continue;
    store::Store& store = cluster_.node(i)->store();
    const auto own = store.Gate(gate.region->id);
    if (!own || own->self != gate.self) continue;
    const store::RequestHeader header{.region = gate.region->id, .epoch = gate.region->epoch};
    return store.ChangeMembers(header, std::move(steps),
                               [answer](const store::ChangeOutcome& outcome) {
                                 const auto* status = std::get_if<Status>(&outcome);
                                 *answer = status != nullptr && status->ok();
                               });
  }
  *answer = false;
}

void Operator::Move(RegionId region, std::uint64_t choice, StoreId to, Duration until) {
  if (world_.Now() > until) return;
  Later(kLookAgain, [this, region, choice, to, until] {
    const auto gate = Leader(region);
    const store::Peer* peer = gate ? gate->region->PeerOn(to) : nullptr;
    if (peer != nullptr && peer->role != store::PeerRole::kLearner) return;
    if (peer != nullptr && !gate->region->joint) {
      std::vector<Steps> exchanges;
      for (const store::Peer& voter : gate->region->peers) {
        if (voter.role == store::PeerRole::kLearner) continue;
        Steps steps = {{StepKind::kPromote, {.id = peer->id}},
                       {StepKind::kRemove, {.id = voter.id}}};
        if (MayVote(*gate->region, steps)) exchanges.push_back(std::move(steps));
      }
      if (!exchanges.empty()) Propose(*gate, exchanges[choice / 8 % exchanges.size()]);
    }
    Move(region, choice, to, until);
  });
}

void Operator::Transfer(std::uint64_t wish) {
  if (const auto gate = Leader()) HandOver(*gate, wish);
}

void Operator::HandOver(const store::GateState& gate, std::uint64_t wish) {
  std::vector<store::Peer> others;
  for (const store::Peer& peer : gate.region->peers) {
    if (peer.id != gate.self && peer.role == store::PeerRole::kVoter) others.push_back(peer);
  }
  if (others.empty()) return;
  const auto wished = std::ranges::find_if(others, [&](const store::Peer& peer) {
    return NodeOf(peer.store) == wish % cluster_.size();
  });
  const store::Peer& to = wished != others.end() ? *wished : others[wish % others.size()];
  const store::Peer* self = gate.region->FindPeer(gate.self);
  if (self == nullptr || !cluster_.is_up(NodeOf(self->store))) return;
  cluster_.node(NodeOf(self->store))->TransferLeadership(gate.region->id, to.id);
  AwaitTransfer(to.id, gate.term, world_.Now() + kChangePatience);
}

void Operator::AwaitTransfer(PeerId to, Term after, Duration until) {
  Later(kLookAgain / 5, [this, to, after, until] {
    const auto gate = Leader();
    if (!gate || gate->term <= after) {
      if (world_.Now() <= until) AwaitTransfer(to, after, until);
    } else if (gate->self == to) {
      ++transfers_;
    }
  });
}

void Operator::DemandBoth(const std::set<std::size_t>& gone) {
  Stop();
  gone_ = gone;
  Demand(0, changes(), transfers());
}

void Operator::Demand(std::uint64_t attempt, std::uint64_t changes, std::uint64_t transfers) {
  const bool changed = this->changes() > changes, transferred = this->transfers() > transfers;
  if (changed && transferred) return;
  const auto gate = Leader();
  if (gate && !gate->region->joint) {
    Steps steps = changed ? Steps() : Choose(*gate->region, attempt);
    if (changed) {
      DemandTransfer(*gate, attempt);
    } else if (!steps.empty()) {
      Propose(*gate, std::move(steps));
    }
  }
  Later(Milliseconds(500), [=, this] { Demand(attempt + 1, changes, transfers); });
}

void Operator::DemandTransfer(const store::GateState& gate, std::uint64_t attempt) {
  std::vector<store::Peer> voters, learners;
  std::vector<std::size_t> free;
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    const store::Peer* peer = gate.region->PeerOn(cluster_.store(i));
    if (gone_.contains(i) || (peer != nullptr && peer->id == gate.self)) continue;
    if (peer == nullptr) {
      if (MayTake(i)) free.push_back(i);
    } else {
      (peer->role == store::PeerRole::kLearner ? learners : voters).push_back(*peer);
    }
  }
  if (!voters.empty()) return HandOver(gate, NodeOf(voters[attempt % voters.size()].store));
  if (!learners.empty()) {
    Propose(gate, {{StepKind::kPromote, {.id = learners[attempt % learners.size()].id}}});
  } else if (!free.empty()) {
    const StoreId store = cluster_.store(free[attempt % free.size()]);
    Propose(gate, {{StepKind::kAddLearner, {.id = {}, .store = store}}});
  }
}

}  // namespace rutile::sim
