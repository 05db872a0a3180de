#include "store/redirection.h"

#include <utility>

#include "store/busy_backoff.h"

namespace rutile::store {

NotLeader NotLeaderIn(const Region& region, PeerId self, PeerId leader) {
  NotLeader error{.region = region.id, .leader = {}};
  if (!leader.IsZero() && leader != self) {
    if (const Peer* peer = region.FindPeer(leader)) error.leader = *peer;
  }
  return error;
}

std::optional<RegionError> RedirectionFrom(const LeaseState& state) {
  if (state.is_retired) return RegionNotFound{state.region->id};
  if (state.is_leader) return std::nullopt;
  return NotLeaderIn(*state.region, state.self, state.leader);
}

RegionError BusyOrRedirection(RegionId region, const std::optional<LeaseState>& state,
                              std::string reason, bool is_follower_read) {
  if (!state) return RegionNotFound{region};
  std::optional<RegionError> redirection = RedirectionFrom(*state);
  if (redirection && !is_follower_read) return *std::move(redirection);
  return ServerIsBusy{.reason = std::move(reason), .backoff = kBusyBackoff};
}

}  // namespace rutile::store
