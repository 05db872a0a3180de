#include "store/admin/member_change.h"

#include <algorithm>
#include <set>

#include "base/check.h"
#include "raft/quorum.h"
#include "raft/raft.h"
#include "store/admin/membership.h"
#include "store/liveness/election_priority.h"

namespace rutile::store {
namespace {

using StepKind = MemberStep::Kind;

Status InvalidStep(const MemberStep& step, const std::string& reason) {
  return Status(Code::kFailedPrecondition, ToString(step) + ": " + reason);
}

Status CheckNewPeer(const Region& region, const MemberStep& step) {
  if (step.peer.id <= region.LastPeer()) {
    return InvalidStep(step, "peer ids must increase, and the region has already used ids up to " +
                                 ToString(region.LastPeer()));
  }
  if (step.peer.store.IsZero()) return InvalidStep(step, "no store is specified for the new peer");
  if (const Peer* existing = region.PeerOn(step.peer.store)) {
    return InvalidStep(step, "the store has peer " + ToString(existing->id) + " already");
  }
  return {};
}

// Returns the match index of `peer`, or zero if the peer has not responded recently.
Index ActiveMatchIndex(PeerId peer, const LeaderView& view) {
  const auto status = std::find_if(view.peers.begin(), view.peers.end(),
                                   [&](const raft::PeerStatus& entry) { return entry.id == peer; });
  return status != view.peers.end() && status->lately_active ? status->match : Index();
}

Status CheckPromotion(const Peer& peer, const MemberStep& step, const LeaderView& view) {
  if (peer.role != PeerRole::kLearner) return InvalidStep(step, "it is already a voter");
  const Index reached = ActiveMatchIndex(peer.id, view);
  const Index required = std::max(view.configuration_since, view.catch_up_index);
  if (reached >= required) return {};
  const std::string where =
      reached.IsZero() ? "it does not respond" : "its log ends at " + ToString(reached);
  return Status(Code::kUnavailable, ToString(step) + ": it has not caught up yet: " + where +
                                        ", and must reach " + ToString(required));
}

bool ReportsDamage(const raft::PeerStatus& peer) {
  return peer.lately_active && ElectionPriority::MeansDamaged(peer.priority);
}

// The match index alone is zero after each election.
bool IsEmpty(const raft::PeerStatus& peer) {
  return peer.lately_active && peer.match.IsZero() && peer.applied.IsZero();
}

// A damaged leader has found no intact peer to hand over to, so any peer with data may have the
// last copy of a key. A damaged follower may have dropped its keys in reliance on one intact copy,
// and the other peers may have damage that they have not found yet. Under an intact leader, peers
// that are damaged or down can be replaced at any time.
Status CheckRemoval(const MemberStep& step, const LeaderView& view) {
  const auto removed = std::ranges::find(view.peers, step.peer.id, &raft::PeerStatus::id);
  const bool is_follower = removed != view.peers.end();
  if (is_follower && IsEmpty(*removed)) return {};
  const auto wait_for = [&step](const std::string& damaged) {
    return Status(Code::kUnavailable,
                  ToString(step) + ": " + damaged +
                      " has damaged data, and this peer may have the last "
                      "copy; wait for the repair, which `rutile status` reports");
  };
  if (view.is_damaged) return wait_for("the leader");
  if (is_follower && (!removed->lately_active || ReportsDamage(*removed))) return {};
  const auto damaged = std::ranges::find_if(view.peers, ReportsDamage);
  return damaged == view.peers.end() ? Status() : wait_for("peer " + ToString(damaged->id));
}

// Checks that the voters that remain after the change include a majority that is responsive and
// caught up. A change that leaves the voters unchanged always passes.
Status CheckMajority(const raft::Configuration& before, raft::Configuration after,
                     const LeaderView& view) {
  if (after.IsJoint()) {
    RUTILE_ASSIGN_OR_RETURN(after, raft::LeaveJoint(after));
  }
  if (after.voters == before.voters) return {};
  const std::uint64_t reached = raft::QuorumReached(after, [&](PeerId voter) {
    return voter == view.self ? ~std::uint64_t{0} : ActiveMatchIndex(voter, view).value();
  });
  if (Index(reached) >= view.catch_up_index) return {};
  std::string lagging;
  for (const PeerId voter : after.voters) {
    if (voter == view.self || ActiveMatchIndex(voter, view) >= view.catch_up_index) continue;
    lagging += (lagging.empty() ? "" : ", ") + ToString(voter);
  }
  return Status(Code::kUnavailable,
                "too few of the remaining voters are responsive and caught up, so the change would "
                "block writes: waiting for peers " +
                    lagging);
}

raft::ChangeStep ToRaftStep(const MemberStep& step) {
  using CoreKind = raft::ChangeStep::Kind;
  switch (step.kind) {
    case StepKind::kAddLearner:
    case StepKind::kDemote: return {CoreKind::kAddLearner, step.peer.id};
    case StepKind::kPromote: return {CoreKind::kAddVoter, step.peer.id};
    case StepKind::kRemove: return {CoreKind::kRemove, step.peer.id};
  }
  RUTILE_UNREACHABLE();
}

}  // namespace

LeaderView MakeLeaderView(const raft::Raft& leader) {
  return {.self = leader.id(),
          .peers = leader.Peers(),
          .configuration_since = leader.configuration_since(),
          .catch_up_index = leader.catch_up_index()};
}

Result<raft::ConfigurationChange> PlanChange(const Region& region,
                                             const std::vector<MemberStep>& steps,
                                             const LeaderView& view) {
  if (steps.empty())
    return Status(Code::kFailedPrecondition, "a membership change needs at least one step");
  if (region.joint) {
    return Status(Code::kUnavailable,
                  "the previous membership change is still in progress: " + ToString(region));
  }
  raft::ConfigurationChange change;
  std::vector<Peer> added;
  std::set<PeerId> named;
  std::set<StoreId> stores;
  for (const MemberStep& step : steps) {
    if (!named.insert(step.peer.id).second)
      return InvalidStep(step, "the peer appears twice in the change");
    change.steps.push_back(ToRaftStep(step));
    if (step.kind == StepKind::kAddLearner) {
      RUTILE_RETURN_IF_ERROR(CheckNewPeer(region, step));
      if (!stores.insert(step.peer.store).second)
        return InvalidStep(step, "two peers on one store");
      added.push_back(step.peer);
      continue;
    }
    const Peer* peer = region.FindPeer(step.peer.id);
    if (peer == nullptr) return InvalidStep(step, "it is not a member of " + ToString(region));
    if (step.kind == StepKind::kPromote) {
      RUTILE_RETURN_IF_ERROR(CheckPromotion(*peer, step, view));
    } else if (step.kind == StepKind::kRemove) {
      RUTILE_RETURN_IF_ERROR(CheckRemoval(step, view));
    } else if (step.kind == StepKind::kDemote && peer->role == PeerRole::kLearner) {
      return InvalidStep(step, "it is already a learner");
    }
  }
  if (!added.empty()) change.context = EncodeNewPeers(added);
  const raft::Configuration before = ConfigurationOf(region);
  RUTILE_ASSIGN_OR_RETURN(const raft::Configuration after, raft::Apply(before, change));
  RUTILE_RETURN_IF_ERROR(CheckMajority(before, after, view));
  return change;
}

bool HasQuorumWithout(const Region& region, PeerId peer, const LeaderView& view) {
  const std::uint64_t reached =
      raft::QuorumReached(ConfigurationOf(region), [&](PeerId voter) -> std::uint64_t {
        if (voter == peer) return 0;
        return voter == view.self ? ~std::uint64_t{0} : ActiveMatchIndex(voter, view).value();
      });
  return Index(reached) >= std::max(view.catch_up_index, Index(1));
}

std::string ToString(const MemberStep& step) {
  const std::string peer = ToString(step.peer.id);
  switch (step.kind) {
    case StepKind::kAddLearner: return "learner " + peer + " on store " + ToString(step.peer.store);
    case StepKind::kPromote: return "promote " + peer;
    case StepKind::kDemote: return "demote " + peer;
    case StepKind::kRemove: return "remove " + peer;
  }
  RUTILE_UNREACHABLE();
}

}  // namespace rutile::store
