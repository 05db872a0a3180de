#include "schedule/balance/move_step.h"

#include <algorithm>

namespace rutile::schedule {
namespace {

using placement::Move;
using placement::Route;
using StepKind = store::MemberStep::Kind;

const store::Peer* LeaderOf(const Route& route) {
  return route.leader ? route.region.FindPeer(route.leader->id) : nullptr;
}

// Returns a voter other than `excluded` on one of `stores`, or zero if there is none.
PeerId OtherVoter(const store::Region& region, PeerId excluded, const std::set<StoreId>& stores) {
  PeerId other;
  for (const store::Peer& peer : region.peers) {
    if (peer.id == excluded || peer.role != store::PeerRole::kVoter) continue;
    if (stores.contains(peer.store)) other = peer.id;
  }
  return other;
}

// Returns whether the region would be under-replicated without `from`, even with a voter on `to`.
bool IsStillNeeded(const store::Region& region, const store::Peer& from, StoreId to,
                   const UsableStores& nodes) {
  if (from.role != store::PeerRole::kVoter || !nodes.up.contains(from.store)) return false;
  const auto remaining = std::ranges::count_if(region.peers, [&](const store::Peer& peer) {
    return peer.id != from.id && (peer.role == store::PeerRole::kVoter || peer.store == to);
  });
  return static_cast<std::size_t>(remaining) < nodes.wanted_voters;
}

}  // namespace

std::optional<OperatorStep> NextStep(const Route& route, const Move& move,
                                     const UsableStores& nodes, bool* is_done) {
  const store::Region& region = route.region;
  OperatorStep op{.region = region.id, .epoch = region.epoch};
  const store::Peer* leader = LeaderOf(route);
  if (region.joint || leader == nullptr) return std::nullopt;
  const store::Peer* from = move.from == StoreId() ? nullptr : region.PeerOn(move.from);
  const store::Peer* to = move.to == StoreId() ? nullptr : region.PeerOn(move.to);
  const bool is_learner = to != nullptr && to->role != store::PeerRole::kVoter;
  const bool demotes = move.kind == placement::OperatorKind::kDemote;
  if (demotes && from != nullptr && from->role != store::PeerRole::kVoter) from = nullptr;
  if (nodes.keeps_source && from != nullptr) {
    *is_done = !is_learner || to->id != move.peer;
    if (*is_done) return std::nullopt;
    op.changes = {{StepKind::kRemove, {.id = to->id}}};
    return op;
  }
  // The target store is unusable, so the move is canceled and its learner removed. A later plan
  // picks another target.
  if (move.to != StoreId() && !nodes.expected.contains(move.to) && (to == nullptr || is_learner)) {
    *is_done = to == nullptr || demotes;
    if (*is_done) return std::nullopt;
    op.changes = {{StepKind::kRemove, {.id = to->id}}};
    return op;
  }
  if (move.to != StoreId() && to == nullptr) {
    // Peer ids only increase within a region. If another change has added a higher one, this move's
    // id can never be used.
    *is_done = move.peer <= region.LastPeer();
    if (*is_done) return std::nullopt;
    op.changes = {{StepKind::kAddLearner, {.id = move.peer, .store = move.to}}};
    return op;
  }
  if (!AwaitedLearner(region, move).IsZero()) return std::nullopt;
  if (is_learner) op.changes.push_back({StepKind::kPromote, {.id = to->id}});
  if (from != nullptr && IsStillNeeded(region, *from, move.to, nodes)) from = nullptr;
  if (from != nullptr && from->id == leader->id) {
    op.leader = OtherVoter(region, from->id, nodes.live);
    if (nodes.prefers_leaders && to != nullptr && nodes.live.contains(to->store)) {
      op.leader = is_learner ? PeerId() : to->id;
    }
    if (op.leader == PeerId() && !is_learner) op.leader = OtherVoter(region, from->id, nodes.up);
    if (op.leader != PeerId()) {
      op.changes.clear();
    } else if (op.changes.empty()) {
      // The other voters were removed or have gone down, so a new plan is needed.
      *is_done = true;
      return std::nullopt;
    }  // Otherwise the learner is promoted first, and a later step transfers leadership to it.
    return op;
  }
  if (from != nullptr)
    op.changes.push_back({demotes ? StepKind::kDemote : StepKind::kRemove, {.id = from->id}});
  *is_done = op.changes.empty();
  if (*is_done) return std::nullopt;
  return op;
}

PeerId AwaitedLearner(const store::Region& region, const Move& move) {
  const store::Peer* to = region.PeerOn(move.to);
  if (move.kind != placement::OperatorKind::kAddLearner || to == nullptr) return {};
  return to->role == store::PeerRole::kLearner ? to->id : PeerId();
}

std::optional<OperatorStep> StepAfterLearnerCheck(const store::Region& region, const Move& move) {
  const store::Peer* from = region.PeerOn(move.from);
  if (from == nullptr || from->role != store::PeerRole::kLearner) return std::nullopt;
  return OperatorStep{.region = region.id,
                      .epoch = region.epoch,
                      .changes = {{StepKind::kRemove, {.id = from->id}}}};
}

}  // namespace rutile::schedule
