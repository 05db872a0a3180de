#include "store/liveness/lease_promise.h"

#include <algorithm>

#include "raft/quorum.h"

namespace rutile::store {

bool LeasePromise::IsBinding(Instant now) const {
  const StoreLink::State state = link->Get();
  return state.given_epoch == epoch || now < state.bound_until;
}

Instant LeasePromise::ConfirmedAt() const {
  const StoreLink::State state = link->Get();
  return state.received_epoch == epoch ? state.confirmed_at : Instant::min();
}

const LeasePromise* LeaseQuorum::Find(PeerId follower) const {
  const auto found = std::ranges::find(promises, follower, &LeasePromise::peer);
  return found == promises.end() ? nullptr : &*found;
}

Instant LeaseQuorum::LeaseUntil() const {
  const auto until = [this](PeerId voter) {
    if (voter == self) return Instant::max();
    const LeasePromise* promise = Find(voter);
    return promise == nullptr ? Instant() : std::max(Instant(), promise->ConfirmedAt() + lease);
  };
  const std::uint64_t reached = raft::QuorumReached(configuration, [&](PeerId voter) {
    return static_cast<std::uint64_t>(until(voter).time_since_epoch().count());
  });
  return Instant(Duration(static_cast<Duration::rep>(reached)));
}

}  // namespace rutile::store
