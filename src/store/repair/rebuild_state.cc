#include "store/repair/rebuild_state.h"

#include <algorithm>
#include <cstddef>
#include <utility>
#include <vector>

#include "base/diagnostics/probe.h"
#include "raft/quorum.h"
#include "store/admin/membership.h"

namespace rutile::store {
namespace {

// Within this time, a leader learns that the permitted peer has emptied its log or is unreachable.
constexpr Duration kPermitExclusiveTime = Seconds(20);

Index MatchOf(const std::vector<raft::PeerStatus>& peers, PeerId peer) {
  const auto found = std::ranges::find(peers, peer, &raft::PeerStatus::id);
  return found == peers.end() ? Index() : found->match;
}

// Returns whether the region has enough voters for a rebuild and none of their nodes is down.
// Replicas that only lag, or are being rebuilt, may themselves be waiting for a damaged SST to be
// dropped.
bool AreAllVotersUp(const Region& region, const LeaderView& view, const StoreLiveness& liveness) {
  std::size_t voters = 0;
  for (const Peer& peer : region.peers) {
    if (peer.role == PeerRole::kLearner) continue;
    ++voters;
    const auto status = std::ranges::find(view.peers, peer.id, &raft::PeerStatus::id);
    const bool is_responsive = status != view.peers.end() && status->lately_active;
    if (peer.id != view.self && !is_responsive && !liveness.IsLive(peer.store)) return false;
  }
  return voters > 1;
}

// Returns whether every quorum includes `peer`, as with two voters.
bool IsInEveryQuorum(const raft::Configuration& configuration, PeerId peer) {
  return raft::QuorumReached(configuration, [peer](PeerId voter) -> std::uint64_t {
           return voter == peer ? 0 : 1;
         }) == 0;
}

}  // namespace

bool RebuildState::SetDataState(DataState state) {
  if (state == DataState::kIntact && is_apply_stuck_) return false;
  return std::exchange(data_, state) != state;
}

bool RebuildState::CanDiscardData(const Region& region, bool is_installing) const {
  // A merge target may depend on the data of a source with a pending merge, and a snapshot that is
  // being installed replaces the damaged data. Neither holds if apply is stuck.
  return data_ == DataState::kLost &&
         (is_apply_stuck_ || (!region.pending_merge && !is_installing));
}

bool RebuildState::CanDiscardLog(const raft::Raft& follower) {
  return !IsInEveryQuorum(follower.configuration(), follower.id()) ||
         follower.tail().committed() == follower.tail().last().index;
}

bool RebuildState::RenewQueryTimer(bool is_stopped) {
  has_query_timer_ = !is_stopped && is_damaged();
  return has_query_timer_;
}

std::optional<std::uint64_t> RebuildState::NextQuery(bool may_rebuild, Random& random) {
  if (may_rebuild) {
    last_query_ = (random.Next() >> 1) | 1;  // This is never kIntactCopyQuery.
  } else if (data_ == DataState::kDamaged) {
    last_query_ = kIntactCopyQuery;
  } else {
    return std::nullopt;
  }
  return last_query_;
}

bool RebuildState::Permit(const RebuildQuery& query, const Region& region, const LeaderView& view,
                          const StoreLiveness& liveness, Instant now) {
  if (is_damaged()) return false;  // This leader has no intact copy either.
  const bool can_spare = HasQuorumWithout(region, query.peer, view);
  RUTILE_SOMETIMES(
      !can_spare,
      "store: a rebuild waits because the group needs the damaged replica for its quorum");
  // Any number of peers may get this confirmation, since they keep working.
  if (query.number == kIntactCopyQuery) return can_spare || AreAllVotersUp(region, view, liveness);
  const bool is_next = query.peer == permitted_ || now >= exclusive_until_;
  RUTILE_SOMETIMES(!is_next, "store: a damaged replica waits for the rebuild of another");
  // Waiting cannot make such a peer dispensable, so writes pause until it has its snapshot.
  const bool must_pause = IsInEveryQuorum(ConfigurationOf(region), query.peer);
  if (!(can_spare || must_pause) || !is_next) return false;
  RUTILE_SOMETIMES(must_pause, "store: one of two voters is rebuilt");
  permitted_ = query.peer;
  permitted_match_ = MatchOf(view.peers, query.peer);
  exclusive_until_ = now + kPermitExclusiveTime;
  return true;
}

void RebuildState::OnSnapshotWanted(PeerId peer, const raft::Raft& leader, Instant now) {
  if (peer == permitted_ && MatchOf(leader.Peers(), peer) < permitted_match_) {
    exclusive_until_ = now;
  }
}

}  // namespace rutile::store
