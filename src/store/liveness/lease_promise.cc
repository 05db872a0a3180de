#include "store/liveness/lease_promise.h"

#include <algorithm>

#include "raft/quorum.h"

namespace rutile::store {

bool Pledge::Binds(Instant now) const {
  const NodeLink::State state = link->Get();
  return state.given == epoch || now < state.owed_until;
}

Instant Pledge::Confirmed() const {
  const NodeLink::State state = link->Get();
  return state.received == epoch ? state.confirmed : Instant::min();
}

const Pledge* Backing::Of(PeerId follower) const {
  const auto found = std::ranges::find(pledges, follower, &Pledge::peer);
  return found == pledges.end() ? nullptr : &*found;
}

Instant Backing::LeaseUntil() const {
  const auto until = [this](PeerId voter) {
    if (voter == self) return Instant::max();
    const Pledge* pledge = Of(voter);
    return pledge == nullptr ? Instant() : std::max(Instant(), pledge->Confirmed() + lease);
  };
  const std::uint64_t reached = raft::QuorumReached(configuration, [&](PeerId voter) {
    return static_cast<std::uint64_t>(until(voter).time_since_epoch().count());
  });
  return Instant(Duration(static_cast<Duration::rep>(reached)));
}

}  // namespace rutile::store
