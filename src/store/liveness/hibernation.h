#pragma once

#include <cstdint>
#include <utility>

#include "base/ids.h"
#include "base/time.h"
#include "store/liveness/store_heartbeat.h"
#include "store/options.h"
#include "store/region/region.h"

namespace rutile::store {

// Tracks whether a replica gets ticks, and detects the failures that it would miss without them.
//
// A hibernated replica has no election timer, and is not notified when a store goes down. It
// catches up with store liveness when a request or a message arrives, or when the Ticker wakes it.
// If its leader's store is down by then, an election timeout has already passed, so it may campaign
// immediately. docs/internals/leases.md describes the mechanism.
//
// Not thread-safe: owned by Replica and used on its executor.
class Hibernation {
 public:
  // A replica starts without ticks.
  Hibernation(Instant now, const ReplicaOptions& options) { DelayEarlyElection(now, options); }

  // --- Ticks.

  bool is_ticking() const { return is_ticking_; }
  // The caller adds the replica to its Ticker. REQUIRES: !is_ticking().
  void Wake(Instant now);
  // The caller makes the Ticker drop the replica.
  void Hibernate() { is_ticking_ = false; }

  // --- The leader.

  void OnLeaderContact(Instant now) { leader_contact_ = now; }
  Instant leader_contact() const { return leader_contact_; }
  // Returns true each time several election timeouts have passed without contact with a leader. The
  // replica should then ask other stores whether it is still a member.
  bool PollMembershipQuery(Instant now, const ReplicaOptions& options);
  // Returns whether the replica may campaign without waiting for its election timer.
  bool MayElectEarly(Instant now, const ReplicaOptions& options) const {
    return options.hibernate_regions && now >= early_election_from_;
  }
  // Gives an election that has just begun the time to finish.
  void DelayEarlyElection(Instant now, const ReplicaOptions& options) {
    early_election_from_ = now + options.vote_refusal;
  }

  // --- Other stores.

  // Returns whether a store has gone down or come up since the last ReportLiveness().
  bool IsLivenessStale(const StoreLiveness& liveness) const {
    return liveness_seen_ != liveness.changes();
  }
  // Calls `report(PeerId, bool is_live)` for each peer but `self`. A peer whose store has been down
  // since the last call is first reported as down, because the store may have restarted.
  template <class Report>
  void ReportLiveness(const Region& region, PeerId self, StoreLiveness& liveness,
                      const Report& report) {
    const std::uint64_t seen = std::exchange(liveness_seen_, liveness.changes());
    for (const Peer& peer : region.peers) {
      if (peer.id == self) continue;
      const StoreLink::State link = liveness.LinkTo(peer.store).Get();
      if (link.down_at_change > seen || !link.live) report(peer.id, false);
      if (link.live) report(peer.id, true);
    }
  }

 private:
  bool is_ticking_ = false;          // True exactly while the replica is on its Ticker's list.
  std::uint64_t liveness_seen_ = 0;  // StoreLiveness::changes() at the last ReportLiveness().
  // When the leader was last heard from. Waking up and a membership query also reset it.
  Instant leader_contact_ = {};
  Instant early_election_from_ = {};  // See MayElectEarly().
};

}  // namespace rutile::store
