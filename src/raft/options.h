#pragma once

#include <cstddef>
#include <cstdint>

#include "base/ids.h"
#include "base/time.h"

namespace rutile::raft {

class Observer;  // observer.h

struct Options {
  PeerId id = {};
  // A follower campaigns after election_ticks .. 1.5 * election_ticks without a leader.
  int election_ticks = 20;
  int heartbeat_ticks = 2;
  // For how long after the sending of a heartbeat round that a quorum answered a leader may read
  // without asking again. Must be below vote_refusal by more than clocks can drift in that time.
  Duration lease = Milliseconds(800);
  // For how long after the last word from a leader (and after a restart) votes are refused.
  Duration vote_refusal = Milliseconds(900);
  // Window of one follower: appends on their way, by count and by bytes.
  std::size_t max_inflight_messages = 256;
  std::size_t max_inflight_bytes = std::size_t{16} << 20;
  std::size_t max_append_bytes = std::size_t{1} << 20;    // Of one kAppend; at least one entry.
  std::size_t max_hand_out_bytes = std::size_t{4} << 20;  // Of one Effects::committed.
  // Proposals are refused while entries of this size in total are not committed.
  std::size_t max_uncommitted_bytes = std::size_t{64} << 20;
  // Entries of this size in total may be on their way to this peer's own disk and to apply. Beyond,
  // a leader refuses proposals, and a follower tells its leader to wait.
  std::size_t max_backlog_bytes = std::size_t{64} << 20;
  bool apply_before_durable = true;
  // Followers are told of a new commit index at once, by an append without entries if there is
  // nothing else to say; else the next append or heartbeat says so. One message to each of them for
  // each advance: for hosts whose followers shall be close behind.
  bool announce_commit = false;
  // This peer is a witness (Configuration::witnesses): it votes and acknowledges, and never leads.
  // Chosen when the peer is made, for life. What it is given to apply has entries without payload
  // (EntryType::kStripped), to be passed over; a snapshot for it is the place and the
  // configuration.
  bool witness = false;
  // A group with nothing to do stops its clock: no ticks, no messages. For hosts that watch which
  // nodes live, once for all groups, and tell with OnPeerLiveness().
  bool quiet = false;
  // With `quiet`: the host calls SetBound() and SetBacked(). Then only requests put sleep off.
  bool node_leases = false;
  // Of the voters that are fit to lead, those of the highest priority do; see SetPriority().
  std::int32_t priority = 0;
  Observer* observer = nullptr;  // Looks on; outlives the core. For tests and simulations.
};

// The options that may change while all runs. Zeroes count as ones.
struct Limits {
  std::size_t max_inflight_messages = 0;
  std::size_t max_inflight_bytes = 0;
  std::size_t max_append_bytes = 0;
  std::size_t max_uncommitted_bytes = 0;
  std::size_t max_backlog_bytes = 0;

  friend bool operator==(const Limits&, const Limits&) = default;
};

}  // namespace rutile::raft
