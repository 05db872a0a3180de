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

enum class Role : std::uint8_t { kFollower, kPreCandidate, kCandidate, kLeader };
std::string_view ToString(Role role);

// One write for the log writer. Writes must reach the disk in the order in which they were taken,
// and the completion of each comes back through OnDurable().
struct LogWrite {
  std::optional<HardState> hard_state = {};
  LogTail::Write log = {};
};

// The leader wants entries (prev, to] for `to_peer`, whose payload is no longer in memory.
struct ColdRead {
  PeerId to_peer = {};
  Term term = {};  // The leader's; answers from another term are void.
  LogId prev = {};
  Index to = {};
  std::size_t max_bytes = 0;
};

// `to_peer` needs what is compacted: the host shall send it a snapshot of at least `at_least`.
struct SnapshotWanted {
  PeerId to_peer = {};
  Index at_least = {};
  bool witness = false;  // `to_peer` keeps no data: the place and the configuration are all of it.
};

// The answer to ReadIndex(): the state machine that has applied `index` may answer. A zero index:
// leadership was lost or the leader is unknown; ask again. (Or this is a witness: ask others.)
struct ReadReady {
  ReadId id = {};
  Index index = {};
  Rare<std::string> context = {};
};

// All that one call asks its caller to do. Fields are independent: the caller may carry them out in
// any order and in parallel, because a message that depends on a write is not in here before that
// write was acknowledged.
//
// What a call without a batch of entries has to say has room in the value itself, so that making,
// moving and dropping it allocates nothing.
struct Effects {
  std::optional<LogWrite> write = {};
  Messages messages = {};
  LogSlice committed = {};  // For apply, in order; continues exactly where the last one ended.
  std::vector<ReadReady> reads = {};
  std::vector<ColdRead> cold_reads = {};
  std::vector<SnapshotWanted> snapshots = {};
  // The state machine must be replaced by the snapshot of this id before anything of `committed` is
  // applied. `write` carries the log's reset.
  Rare<SnapshotMeta> install = {};
  // Term, role, leader or configuration changed, or a transfer of leadership began or ended. Read
  // them from the core.
  bool state_changed = false;
  // The core found a broken invariant, named here. It no longer votes, acknowledges or proposes;
  // the replica must be rebuilt from its peers.
  std::string poisoned = {};

  bool empty() const;
};

// What stands in the way of a proposal.
enum class ProposeError : std::uint8_t {
  kNotLeader,
  kTransferring,  // Leadership is being handed over.
  kBusy,          // max_uncommitted_bytes or max_backlog_bytes is reached.
  kPoisoned,
};

// Where a batch of proposals stands in the log, if it stays there.
struct Proposed {
  LogId id = {};  // Of the first entry of the batch.
};

// How a proposal went, and what the host must do in either case.
struct ProposeResult {
  std::variant<Proposed, ProposeError> outcome = {};
  Effects effects;
};

// One member of one Raft group: a state machine without I/O, threads or clocks.
//
// Every input is one change of state and returns one Effects. Given the same inputs and the same
// `random`, the same outputs, always. `now` is the monotonic time of this process and may not go
// back between calls. Not thread-safe: each instance belongs to one executor.
//
// Asynchronous by design: Effects::write may be in flight while further calls are made. Messages
// that promise something (votes, append replies, replies to heartbeats) are held inside until the
// writes they depend on are acknowledged, and dropped when what they promise is no longer current.
class Raft {
 public:
  // What a restart found. `tail` comes from LogTail::Recover. For a new group: HardState{} and a
  // tail that starts after the initial LogId, which all first members share.
  struct Start {
    HardState hard_state = {};
    LogTail tail{LogId{}};
    Configuration configuration = {};  // In force at tail.applied(); entries above correct it.
    bool fresh = false;                // First start: there was nobody to give a promise to.
  };

  // `random` outlives the core.
  Raft(const Options& options, Start start, Random& random, Instant now);
  ~Raft();
  Raft(const Raft&) = delete;
  Raft& operator=(const Raft&) = delete;

  // Advances logical time by one tick.
  Effects Tick(Instant now);
  // Takes in one message. Other recipients and malformed messages are ignored, stale terms are only
  // told so: a network may deliver anything, so nothing that a peer sends is an error here. Whoever
  // sends entries or asks for a vote need not be a member of the configuration known here, which
  // may be older than the sender's (Raft 4.1).
  Effects Step(Instant now, Message&& message);
  Effects Step(Instant now, const Message& message) { return Step(now, Message(message)); }
  // Appends `payloads` as one batch of normal entries, and takes the bytes from there. On failure
  // nothing has changed, there neither, and Effects is empty.
  ProposeResult Propose(Instant now, std::span<Bytes> payloads);
  ProposeResult Propose(Instant now, std::vector<Bytes>&& payloads) {
    return Propose(now, std::span<Bytes>(payloads));
  }
  // Appends a change of configuration, which is in force at once. Refused, with nothing changed and
  // empty Effects, and worth another try: with kUnavailable when this peer does not lead, hands
  // leadership over, has no committed entry of its term, or has the last change (or the automatic
  // leave that follows it) not behind it, applied; with kResourceExhausted where Propose() would
  // say kBusy. Not worth one: with kFailedPrecondition, as conf_change.h says.
  //
  // Whoever is added must not be somebody who was a member before: a peer that comes back has
  // forgotten its votes, and takes an id of its own. A leader that is no voter any more steps down
  // when that is committed; a removed peer is not told, and its host must find out.
  std::pair<Result<Proposed>, Effects> ProposeChange(Instant now,
                                                     const ConfigurationChange& change);
  // Asks at which index a linearizable read may be served. On a follower the question goes to the
  // leader. Answered once in a later (or this) Effects::reads, unless the core is destroyed. For
  // `context` see Message::context.
  Effects ReadIndex(Instant now, ReadId id, Rare<std::string> context = {});
  // Whether a read at `now` needs no round: leader, an entry of its term is committed, lease runs.
  // LeaseUntil() is the first instant at which it does not. Valid until the next Effects with
  // state_changed: a transfer of leadership ends the lease while the role still lasts.
  std::optional<Instant> LeaseUntil() const;
  // Campaigns at once: without pre-vote, and without regard to a lease that may still count on this
  // peer's refusal to vote. For tests, and for the only voter of a group.
  Effects Campaign(Instant now);
  // Leads without having been elected, and makes itself the only member. For a group whose majority
  // is lost for good: what only others had committed is lost with them, and if they come back, two
  // groups decide apart. Does nothing while there is a leader; begun anew if it comes to nothing.
  // `first_entries` are appended ahead of everything else in the new term, in the same log write,
  // so the peer cannot lead without them.
  Effects TakeOver(Instant now, std::vector<Bytes> first_entries = {});
  // Commits the whole log without a quorum, so that the host can save what it holds. Only for a
  // group that will never elect a leader again.
  Effects ForceCommit(Instant now);
  // Speaks to all as the leader, who hear of what is committed then. Else they do with the next
  // append or heartbeat.
  Effects Beat(Instant now);
  // Hands leadership to `to`, which must be a voter and stay one: waits until it has all of the log
  // on disk and has applied nearly all that is committed, then tells it to campaign. Given up after
  // an election timeout. The lease ends before the order is sent.
  Effects TransferLeadership(Instant now, PeerId to);

  // How much this peer is wanted as a leader, next to others. A preference and never a condition: a
  // voter lets another of higher priority go first, for three election timeouts without a leader at
  // the most; a leader hands over to a voter of higher priority that has kept up.
  Effects SetPriority(Instant now, std::int32_t priority);

  // In force at once. What is on its way, not committed, or not worked off beyond a smaller limit
  // stays, and no more comes before it is within it.
  Effects SetLimits(Instant now, const Limits& limits);

  // --- Completions. Each may come late, repeated or after it has become void.

  Effects OnDurable(Instant now, const Mark& mark);
  Effects OnApplied(Instant now, Index index);
  // `slice` empty: the read failed; the follower is probed again later.
  Effects OnColdRead(Instant now, const ColdRead& read, LogSlice slice);
  // The host has sent `to_peer` a snapshot of `id`, or has given up (`sent` false).
  Effects OnSnapshotSent(Instant now, PeerId to_peer, LogId id, bool sent);
  // The connection to a peer is down: optimistic replication to it stops until it answers.
  Effects OnUnreachable(Instant now, PeerId peer);

  // Whether the node of `peer` lives, as far as the host can tell; it does not before the host has
  // said so. A process that was started again, and one in which a replica has stopped to act, is to
  // be told as one that died and lives. Only for Options::quiet: nothing that a group decides rests
  // on it, but a quiet follower campaigns only when its leader's node is dead.
  Effects OnPeerLiveness(Instant now, PeerId peer, bool live);
  // Leases by nodes (docs/design/leases.md). A bound follower neither votes nor campaigns.
  void SetBound(bool bound);
  // Each member on a live node is bound to this leader, and they are a quorum: no heartbeats.
  void SetBacked(bool backed);
  // The host has waited out the election timeout: asks for pre-votes now, unless it has promised.
  Effects Hasten(Instant now);

  // Lets go of the log up to `index`, clamped to what is applied and durable. Payloads beyond
  // `keep_bytes` are evicted. Neither has effects.
  void CompactTo(Index index);
  std::size_t Evict(std::size_t keep_bytes);
  // The host has no room to keep the log from before `below` any longer; see KeptFrom(). Returns
  // for whom a leader has kept it: what is on its way to them is in vain.
  std::vector<PeerId> StopKeeping(Index below);

  // --- Reading.

  PeerId id() const;
  Term term() const;
  Role role() const;
  bool is_leader() const { return role() == Role::kLeader; }
  PeerId leader() const;  // Zero: unknown.
  const HardState& hard_state() const;
  Limits limits() const;
  const LogTail& tail() const;
  const Configuration& configuration() const;  // In force: the newest in the log.
  // The one in force at `index`, which must not be below tail().base(): what a snapshot is of.
  const Configuration& ConfigurationAt(Index index) const;
  // The entry that brought configuration(); not above tail().base() for those from before the log.
  Index configuration_since() const;
  // What was committed an election timeout ago at most: who has that keeps up. Leader only, else 0.
  Index catch_up_mark() const;
  // Whether an entry of the leader's own term is committed (Raft 6.4: reads may be served).
  bool HasCommittedInTerm() const;
  bool poisoned() const;
  // Needs no ticks: they change nothing until a call of another kind has made this false.
  bool is_quiet() const;
  std::vector<PeerStatus> Peers() const;  // Empty unless leader.
  // Lowest match of all members, last index when alone: all have it. Leader only, else zero.
  Index LowestMatch() const;
  // A follower takes a snapshot, or does not keep up yet behind one: CompactTo() no further than
  // this if there is room, or it needs another one. Leaders tell, so that the next one has the log
  // too. Zero: there is nobody.
  Index KeptFrom() const;
  std::string DebugString() const;

 private:
  class Core;  // core/core.h
  std::unique_ptr<Core> core_;
};

}  // namespace rutile::raft
