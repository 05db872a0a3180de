#pragma once

#include <cstdint>
#include <vector>

#include "base/ids.h"
#include "base/time.h"
#include "raft/types.h"
#include "store/liveness/store_link.h"

namespace rutile::store {

// A follower's promise to the leader of a term that it will not vote while its store supports the
// leader's store in one support epoch. Both sides keep a copy. docs/internals/leases.md has the
// proof of safety.
struct LeasePromise {
  Term term = {};
  // The other side: the leader in the follower's copy, and the follower in the leader's.
  PeerId peer = {};
  StoreId store = {};
  const StoreLink* link = nullptr;  // The link to `store`.
  std::uint64_t epoch = 0;          // The support epoch.

  // Returns whether the follower is still bound. Once it has acted on a false result, it must drop
  // the promise.
  bool IsBinding(Instant now) const;
  // Returns, on the leader, a time from which the follower is known to be bound for one liveness
  // timeout. Returns Instant::min() if there is none.
  Instant ConfirmedAt() const;

  friend bool operator==(const LeasePromise&, const LeasePromise&) = default;
};

// The lease promises that a leader holds in one term and one configuration. It is immutable once
// shared, so that readers on any thread can compute the lease while the replica is hibernated.
struct LeaseQuorum {
  PeerId self = {};
  raft::Configuration configuration = {};
  Duration lease = {};  // How long a confirmed promise extends the lease.
  std::vector<LeasePromise> promises = {};

  // Returns the promise of `follower`, or null.
  const LeasePromise* Find(PeerId follower) const;
  // Returns the time before which no other leader can be elected. It is Instant::max() if the
  // leader is the only voter.
  Instant LeaseUntil() const;
};

}  // namespace rutile::store
