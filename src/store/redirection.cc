#include "store/redirection.h"

namespace rutile::store {

NotLeader NotLeaderIn(const Region& region, PeerId self, PeerId leader) {
  NotLeader error{.region = region.id, .leader = {}};
  if (!leader.IsZero() && leader != self) {
    if (const Peer* peer = region.FindPeer(leader)) error.leader = *peer;
  }
  return error;
}

std::optional<RegionError> RedirectionFrom(RegionId region, const std::optional<LeaseState>& state,
                                           bool is_busy_follower_read) {
  if (!state || state->is_retired) return RegionNotFound{region};
  if (state->is_leader || is_busy_follower_read) return std::nullopt;
  return NotLeaderIn(*state->region, state->self, state->leader);
}

}  // namespace rutile::store
