#pragma once

#include <cstddef>
#include <cstdint>

#include "base/ids.h"
#include "base/time.h"

namespace rutile::raft {

class Observer;  // Defined in observer.h.

// The settings of one Raft core.
struct Options {
  PeerId id = {};
  // A follower campaigns after it has not heard from a leader for a random number of ticks between
  // election_ticks and 1.5 * election_ticks.
  int election_ticks = 20;
  int heartbeat_ticks = 2;  // The heartbeat interval. Must be less than election_ticks.
  // How long a leader may serve reads locally, counted from when it sent a heartbeat round that a
  // quorum acknowledged. It must be shorter than vote_refusal by more than clocks can drift in that
  // time. Zero disables lease reads.
  Duration lease = Milliseconds(800);
  // How long a peer rejects vote requests after it last heard from a leader, and after a restart.
  Duration vote_refusal = Milliseconds(900);
  // The flow control window of each follower: the number and total size of unacknowledged appends.
  std::size_t max_inflight_messages = 256;
  std::size_t max_inflight_bytes = std::size_t{16} << 20;
  // The size limit of one kAppend message. A single larger entry is still sent.
  std::size_t max_append_bytes = std::size_t{1} << 20;
  // The size limit of one batch that is dispatched to apply (Effects::committed).
  std::size_t max_hand_out_bytes = std::size_t{4} << 20;
  // A leader rejects proposals while its uncommitted entries total at least this size.
  std::size_t max_uncommitted_bytes = std::size_t{64} << 20;
  // Limits the total size of the entries that wait for this peer's disk or for apply. At the limit,
  // a leader rejects proposals, and a follower tells its leader to stop sending entries.
  std::size_t max_backlog_bytes = std::size_t{64} << 20;
  // Lets a leader apply committed entries of its own term before its own disk has them.
  bool apply_before_durable = true;
  // Sends followers a new commit index immediately, in an empty append if necessary. Otherwise they
  // learn it from the next append or heartbeat. This keeps followers closer to the leader, at the
  // cost of one message per follower for each advance.
  bool announce_commit = false;
  // Makes this peer a witness (see Configuration::witnesses), which votes and acknowledges entries
  // but never leads. The choice is permanent. The entries that a witness dispatches to apply have
  // no payloads (EntryType::kStripped), and the host must skip them. Its snapshots consist of
  // SnapshotMeta only.
  bool witness = false;
  // Enables hibernation: an idle group needs no ticks and sends no messages. The host must track
  // which nodes are up, once for all groups, and report that through Raft::OnPeerLiveness().
  bool quiet = false;
  // Enables leases that are based on store liveness (docs/internals/leases.md). Requires `quiet`.
  // The host must call Raft::SetLeasePromised() and Raft::SetLeaseQuorum(). In this mode only
  // requests, such as proposals and reads, restart the idle time after which a group hibernates.
  bool node_leases = false;
  // Among the voters that can lead, those with the highest priority are preferred. See
  // Raft::SetPriority().
  std::int32_t priority = 0;
  // An optional observer for tests and simulations. It must outlive the core.
  Observer* observer = nullptr;
};

// The options that Raft::SetLimits() can change at run time. Zero is treated as one.
struct Limits {
  std::size_t max_inflight_messages = 0;
  std::size_t max_inflight_bytes = 0;
  std::size_t max_append_bytes = 0;
  std::size_t max_uncommitted_bytes = 0;
  std::size_t max_backlog_bytes = 0;

  friend bool operator==(const Limits&, const Limits&) = default;
};

}  // namespace rutile::raft
