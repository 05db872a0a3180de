#pragma once

#include <cstdint>
#include <vector>

#include "base/ids.h"
#include "base/time.h"
#include "raft/types.h"
#include "store/liveness/store_link.h"

namespace rutile::store {

// A follower's promise to the leader of a term: it votes for nobody for as long as its store's
// support of the leader's store lasts in one epoch. docs/design/leases.md has the proof.
struct Pledge {
  Term term = {};
  PeerId peer = {};  // The other one of the two,
  StoreId store = {};
  const NodeLink* link = nullptr;  // and the link to its store.
  std::uint64_t epoch = 0;

  // Asked by the follower. Once it has acted on a no, the pledge is over.
  bool Binds(Instant now) const;
  // Asked by the leader: the follower is bound for a timeout from then. The least instant: unknown.
  Instant Confirmed() const;

  friend bool operator==(const Pledge&, const Pledge&) = default;
};

// The pledges that a leader holds, in one term and one configuration. Never changed once it is
// shared, so that readers on any thread can ask it while the replica sleeps.
struct Backing {
  PeerId self = {};
  LogId since = {};  // The term, and the index of the configuration.
  raft::Configuration configuration = {};
  Duration lease = {};
  std::vector<Pledge> pledges = {};

  const Pledge* Of(PeerId follower) const;
  // Nobody else is elected before. A leader that is the only voter has that for ever.
  Instant LeaseUntil() const;
};

}  // namespace rutile::store
