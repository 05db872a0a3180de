#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "base/random.h"
#include "base/rare.h"
#include "base/status.h"
#include "raft/conf_change.h"
#include "raft/log_tail.h"
#include "raft/options.h"
#include "raft/peer_status.h"
#include "raft/types.h"

namespace rutile::raft {

// One write for the log writer. Writes must reach the disk in the order in which the core returned
// them. Report the completion of each through Raft::OnDurable().
struct LogWrite {
  std::optional<HardState> hard_state = {};  // Set if it has changed since the previous write.
  LogTail::Write log = {};
};

// Asks the host to read the evicted entries in (prev, to] from disk, so that the leader can send
// them to `to_peer`. The host returns them through Raft::OnColdRead().
struct ColdRead {
  PeerId to_peer = {};
  Term term = {};  // The leader's term. A result that arrives in another term is ignored.
  LogId prev = {};
  Index to = {};
  std::size_t max_bytes = 0;
};

// Asks the host to send `to_peer` a snapshot at index `at_least` or later, because the entries that
// it needs are compacted. The host reports the outcome through Raft::OnSnapshotSent().
struct SnapshotWanted {
  PeerId to_peer = {};
  Index at_least = {};
  bool witness = false;  // `to_peer` stores no data, so the snapshot needs only its SnapshotMeta.
};

// The result of Raft::ReadIndex(). The read may be served once the state machine has applied
// `index`. A zero index means that leadership was lost or no leader is known, and the host should
// retry. A witness always returns zero, and the read must go to another peer.
struct ReadReady {
  ReadId id = {};
  Index index = {};
  Rare<std::string> context = {};
};

// The work that one call into the core asks the host to do, like etcd's Ready. Except where noted,
// the host may process the fields in any order and in parallel, because the core withholds a
// message that depends on a write until that write has completed.
//
// The output of a typical call is stored inline, so creating, moving and destroying an Effects
// allocates nothing unless it carries a batch of entries.
struct Effects {
  std::optional<LogWrite> write = {};
  Messages messages = {};
  // The entries to apply, in order. They continue exactly where the previous batch ended.
  LogSlice committed = {};
  std::vector<ReadReady> reads = {};
  std::vector<ColdRead> cold_reads = {};
  std::vector<SnapshotWanted> snapshots = {};
  // If set, the host must replace the state machine with this snapshot before it applies any of
  // `committed`. `write` carries the matching reset of the log.
  Rare<SnapshotMeta> install = {};
  // The term, role, leader or configuration has changed, or a leader transfer has begun or ended.
  // Read the new state from the core.
  bool state_changed = false;
  // If not empty, describes a broken invariant that the core has detected. The core is then
  // *poisoned*: it no longer votes, acknowledges or proposes, and the replica must be rebuilt from
  // its peers.
  std::string poisoned = {};

  bool empty() const;
};

// The reason why a proposal was rejected.
enum class ProposeError : std::uint8_t {
  kNotLeader,
  kTransferring,  // A leader transfer is in progress.
  kBusy,          // max_uncommitted_bytes or max_backlog_bytes is reached.
  kPoisoned,
};

// The position at which a batch of proposals was appended. A later leader may still replace it.
struct Proposed {
  LogId id = {};  // The id of the first entry of the batch.
};

// The outcome of a proposal, and the effects that the host must process in either case.
struct ProposeResult {
  std::variant<Proposed, ProposeError> outcome = {};
  Effects effects;
};

// One member of one Raft group, as a state machine without I/O, threads or clocks. The *host* is
// the program that embeds it and provides those. "Raft 4.1" and similar references in this module
// are sections of Ongaro's dissertation.
//
// Every input is one state change and returns one Effects. The same inputs and the same `random`
// always produce the same outputs. `now` is the monotonic time of this process, and must not
// decrease between calls.
//
// Writes are asynchronous: the host may make further calls while an Effects::write is in flight.
// The core holds back votes, append replies and heartbeat replies until the writes that they depend
// on have completed, and drops them if a truncation or a new term has made them untrue.
//
// Not thread-safe: each instance belongs to one executor.
class Raft {
 public:
  // The state to start from. After a restart, `tail` comes from LogTail::Recover(). For a new
  // group, use an empty HardState and an empty tail whose base is the same on all initial members.
  struct Start {
    HardState hard_state = {};
    LogTail tail{LogId{}};
    // The configuration in effect at tail.applied(). Later entries in the log supersede it.
    Configuration configuration = {};
    // The peer has never run before, so no leader's lease can depend on it, and it may vote
    // immediately.
    bool fresh = false;
  };

  // `random` must outlive the core.
  Raft(const Options& options, Start start, Random& random, Instant now);
  ~Raft();
  Raft(const Raft&) = delete;
  Raft& operator=(const Raft&) = delete;

  // Advances logical time by one tick.
  Effects Tick(Instant now);
  // Handles one message. The network may deliver anything, so no message is an error: misaddressed
  // and malformed ones are ignored, and a request from a stale term is answered with the current
  // term. The sender of an append or a vote request need not be a member of the local
  // configuration, which may be older than the sender's (Raft 4.1).
  Effects Step(Instant now, Message&& message);
  Effects Step(Instant now, const Message& message) { return Step(now, Message(message)); }
  // Appends `payloads` as one batch of normal entries, moving from them. On failure nothing
  // changes, `payloads` are intact and the effects are empty.
  ProposeResult Propose(Instant now, std::span<Bytes> payloads);
  ProposeResult Propose(Instant now, std::vector<Bytes>&& payloads) {
    return Propose(now, std::span<Bytes>(payloads));
  }
  // Appends a membership change, which takes effect immediately. On failure nothing changes, the
  // effects are empty, and the status is one of:
  //
  //   - kUnavailable (retry later) if this peer is not the leader, is transferring leadership, has
  //     not committed an entry of its term, or has not applied the previous change, including the
  //     automatic exit from a joint configuration.
  //   - kResourceExhausted (retry later) where Propose() would return kBusy.
  //   - kFailedPrecondition (do not retry) if the change is invalid; see conf_change.h.
  //
  // Never add the id of a former member: a peer that returns has forgotten its votes and needs a
  // new id. A leader that is no longer a voter steps down when the change is committed. A removed
  // peer is not notified, so its host must detect the removal.
  std::pair<Result<Proposed>, Effects> ProposeChange(Instant now,
                                                     const ConfigurationChange& change);
  // Requests the index at which a linearizable read may be served. A follower forwards the request
  // to the leader. The result appears exactly once, in the Effects::reads of this or a later call,
  // unless the core is destroyed first. For `context`, see Message::context.
  Effects ReadIndex(Instant now, ReadId id, Rare<std::string> context = {});
  // Returns the instant at which the leader's lease expires. Before it, reads need no heartbeat
  // round. Returns nullopt unless this peer leads, has committed an entry of its term and has
  // obtained a lease. The result is valid only until the next Effects with state_changed, because a
  // leader transfer ends the lease while the peer is still the leader.
  std::optional<Instant> LeaseUntil() const;
  // Starts an election immediately. It skips the pre-vote and ignores any lease that depends on
  // this peer not voting. Use it only in tests and for the sole voter of a group.
  Effects Campaign(Instant now);
  // Unsafe recovery: makes this peer the leader without an election, and the only member of its
  // group. Use it only when the majority is permanently lost. Entries that only the other peers had
  // are lost even if they were committed, and if those peers return, the group has a split brain.
  //
  // Does nothing while the group has a leader. An attempt that fails is restarted. `first_entries`
  // are appended before all other entries of the new term, in the same log write as the term
  // itself, so the peer cannot lead without them.
  Effects ForceLeader(Instant now, std::vector<Bytes> first_entries = {});
  // Commits the whole log without a quorum, so that the host can recover the data in it. Use it
  // only for a group that will never elect a leader again.
  Effects ForceCommit(Instant now);
  // On a leader, sends a heartbeat to all followers now, which tells them the commit index.
  // Otherwise they learn it from the next append or periodic heartbeat.
  Effects BroadcastHeartbeat(Instant now);
  // Transfers leadership to `to`, which must be a voter that is not leaving the group. The leader
  // waits until `to` has the whole log on disk and has applied nearly all committed entries, and
  // then sends it TimeoutNow. The lease ends before that message is sent. The transfer is abandoned
  // after an election timeout.
  Effects TransferLeadership(Instant now, PeerId to);

  // Sets this peer's election priority, which is a preference and never a requirement. A voter lets
  // one of higher priority campaign first, until the group has had no leader for three election
  // timeouts. A leader transfers leadership to a caught-up voter of higher priority.
  Effects SetPriority(Instant now, std::int32_t priority);

  // Changes the limits immediately. In-flight, uncommitted and backlogged entries that exceed a
  // lowered limit are kept, but no more are accepted until usage is below the limit.
  Effects SetLimits(Instant now, const Limits& limits);

  // --- Completions. Each may be late, repeated or obsolete.

  // Reports that the write with the token `mark` has been synced.
  Effects OnDurable(Instant now, const Mark& mark);
  // Reports that the state machine has applied the entries, or installed a snapshot, up to `index`.
  Effects OnApplied(Instant now, Index index);
  // Delivers the entries that `read` asked for. An empty `slice` means that the read failed, and
  // the follower is probed again later.
  Effects OnColdRead(Instant now, const ColdRead& read, LogSlice slice);
  // Reports that the host has sent `to_peer` the snapshot at `id`, or has failed to if `sent` is
  // false.
  Effects OnSnapshotSent(Instant now, PeerId to_peer, LogId id, bool sent);
  // Reports that the connection to `peer` is down. Pipelined replication to it stops until it
  // replies.
  Effects OnUnreachable(Instant now, PeerId peer);

  // Reports whether the node of `peer` is up. Nodes count as down until reported otherwise. If a
  // process has restarted or one of its replicas has stopped, report it as down and then as up.
  //
  // Only hibernation (Options::quiet) needs this. Safety never depends on it, but a hibernated
  // follower campaigns only when its leader's node is reported down.
  Effects OnPeerLiveness(Instant now, PeerId peer, bool live);
  // Reports whether this follower is bound by a lease promise to its leader
  // (docs/internals/leases.md). While it is, it neither votes nor campaigns.
  void SetLeasePromised(bool promised);
  // Reports whether all members on live nodes have given this leader a lease promise and form a
  // quorum. While they do, the leader may skip heartbeats.
  void SetLeaseQuorum(bool has_quorum);
  // Reports that the host has already waited for an election timeout. A follower starts a pre-vote
  // now, unless it is hibernated, is still refusing votes or defers to a voter of higher priority.
  Effects ExpireElectionTimer(Instant now);

  // Compacts the log up to min(index, applied, durable).
  void CompactTo(Index index);
  // Evicts payloads until at most `keep_bytes` are resident, and returns the bytes freed. See
  // LogTail::Evict().
  std::size_t Evict(std::size_t keep_bytes);
  // Stops retaining the log for followers that need it from an index less than `below`. Call it
  // when the host lacks the space to honor KeptFrom(). On a leader, returns those followers, whose
  // pending snapshots are now useless.
  std::vector<PeerId> StopKeeping(Index below);

  // --- Reading.

  PeerId id() const;
  Term term() const;
  Role role() const;
  bool is_leader() const { return role() == Role::kLeader; }
  PeerId leader() const;  // Zero if unknown.
  const HardState& hard_state() const;
  Limits limits() const;
  const LogTail& tail() const;
  // Returns the configuration in effect, which is the newest one in the log, committed or not.
  const Configuration& configuration() const;
  // Returns the configuration in effect at `index`, which a snapshot at that index must carry.
  // Requires index >= tail().base().index.
  const Configuration& ConfigurationAt(Index index) const;
  // Returns the index of the entry that introduced configuration(). If the configuration predates
  // the log, the result is at most tail().base().index.
  Index configuration_since() const;
  // Returns the commit index as of the last quorum check, at most one election timeout ago. A
  // follower whose match index has reached it is caught up. Returns zero unless this peer leads.
  Index catch_up_index() const;
  // Returns whether this peer leads and has committed an entry of its term, which it must before it
  // serves reads (Raft 6.4).
  bool HasCommittedInTerm() const;
  // See Effects::poisoned.
  bool poisoned() const;
  // Returns whether the peer is hibernated. Ticks then have no effect, so the host may stop them
  // until another call makes this false.
  bool is_hibernated() const;
  // Returns the status of every follower, or an empty list unless this peer leads.
  std::vector<PeerStatus> Peers() const;
  // Returns the highest index that all members have: the lowest match index, or the last index if
  // there are no followers. Returns zero unless this peer leads.
  Index LowestMatch() const;
  // Returns the index after which the log should be retained for a follower that is receiving a
  // snapshot or catching up from one, or zero if there is no such follower. If the host compacts
  // further, that follower will need another snapshot. Heartbeats carry the value, so that the next
  // leader has retained these entries too.
  Index KeptFrom() const;
  std::string DebugString() const;
  // Starts loading the state into the CPU cache. A host of many groups may call it before an input.
  void Prefetch() const;

  // --- Former names.

  // Former name of ForceLeader(), kept for compatibility.
  Effects TakeOver(Instant now, std::vector<Bytes> first_entries = {}) {
    return ForceLeader(now, std::move(first_entries));
  }
  // Former name of BroadcastHeartbeat(), kept for compatibility.
  Effects Beat(Instant now) { return BroadcastHeartbeat(now); }
  // Former name of ExpireElectionTimer(), kept for compatibility.
  Effects Hasten(Instant now) { return ExpireElectionTimer(now); }
  // Former name of SetLeasePromised(), kept for compatibility.
  void SetBound(bool promised) { SetLeasePromised(promised); }
  // Former name of SetLeaseQuorum(), kept for compatibility.
  void SetBacked(bool has_quorum) { SetLeaseQuorum(has_quorum); }
  // Former name of catch_up_index(), kept for compatibility.
  Index catch_up_mark() const { return catch_up_index(); }
  // Former name of is_hibernated(), kept for compatibility.
  bool is_quiet() const { return is_hibernated(); }

 private:
  class Core;  // Defined in core/core.h.
  std::unique_ptr<Core> core_;
};

}  // namespace rutile::raft
