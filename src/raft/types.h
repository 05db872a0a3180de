#pragma once

#include <cstddef>
#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.h"
#include "base/ids.h"
#include "base/log_slice.h"
#include "base/rare.h"
#include "base/small_vector.h"
#include "base/time.h"

namespace rutile::raft {

// The truncation epoch of a LogTail: the number of its truncations and resets. It is not persisted,
// and is unrelated to the region epoch.
using Epoch = StrongId<struct EpochTag>;
// Numbers the log writes of one replica, starting at 1. It is not persisted.
using WriteNumber = StrongId<struct WriteNumberTag>;
// Numbers the heartbeat rounds of one leader.
using Round = StrongId<struct RoundTag>;
// Identifies a read. The caller of Raft::ReadIndex() chooses it and gets it back with the result.
using ReadId = StrongId<struct ReadIdTag>;

using rutile::Entry;
using rutile::EntryType;
using rutile::LogSlice;

// A write token: the state of the log tail at the moment a write was issued. Every write carries
// one, and its completion returns it. A held message uses one to name the write that it waits for.
//
// The writes of a replica become durable in order, so the completion of `write` implies that of all
// earlier writes. `epoch` tells which truncations preceded the write. An entry that was truncated
// later is not made durable by this write, even if the same (index, term) has been appended again.
struct Mark {
  Term term = {};    // The replica's term.
  Epoch epoch = {};  // The tail's truncation epoch.
  Index index = {};  // The tail's last index.
  WriteNumber write = {};

  friend bool operator==(const Mark&, const Mark&) = default;
};

// The persistent state of a peer. It must be durable before any message that depends on it is sent.
struct HardState {
  Term term = {};
  PeerId vote = {};  // Zero if the peer has not voted in this term.
  // A lower bound of the commit index, for use after a restart. The log is never truncated to it.
  Index commit = {};
  // Set if the disk has lost entries that had been durable. It holds the former end of the log.
  // Until the log on disk is at least that up to date again, the peer is *impaired*: it does not
  // campaign, and votes only for a log that is at least as up to date as the former one.
  Rare<LogId> impaired_until = {};

  friend bool operator==(const HardState&, const HardState&) = default;
};

// A short list of peers. It has no inline storage, because most lists in a Configuration are almost
// always empty.
using PeerIds = SmallVector<PeerId, 0>;

// The membership of a group. While `outgoing` is not empty, the group is in joint consensus (Raft
// 4.3), and decisions need a majority of both `voters` and `outgoing`.
//
// Invariant: each list is sorted and has no duplicates, and no peer is both a voter and a learner.
struct Configuration {
  PeerIds voters = {};
  PeerIds outgoing = {};
  PeerIds learners = {};
  // The peers that become learners when the joint configuration is left. Invariant: each is in
  // `outgoing` and not in `voters`.
  PeerIds learners_next = {};
  // The voters, of either set, that store the index and term of entries but not their payloads.
  // Invariant: they are fewer than a majority of each set, so every quorum includes a peer with the
  // data.
  PeerIds witnesses = {};
  // The leader leaves this joint configuration automatically once it is committed and applied.
  bool auto_leave = false;

  bool IsVoter(PeerId id) const;
  bool IsMember(PeerId id) const;
  bool IsWitness(PeerId id) const;
  // Returns all voters and learners, sorted and without duplicates.
  PeerIds Members() const;
  bool IsJoint() const { return !outgoing.empty(); }
  // Returns whether the invariants above hold. An empty configuration is valid; it belongs to an
  // uninitialized peer.
  bool IsValid() const;

  friend bool operator==(const Configuration&, const Configuration&) = default;
};

// Returns the payload of a kConfig entry. The encoding is deterministic. The entry holds the whole
// new configuration rather than a delta, so it can be read without earlier entries, and a
// truncation has nothing to undo. `context` is opaque data for the host's state machine.
Bytes EncodeConfiguration(const Configuration& configuration, std::string_view context = {});
// Returns nullopt unless `in` encodes a valid configuration. If `context` is not null, it is set to
// a view into `in`.
std::optional<Configuration> DecodeConfiguration(std::string_view in,
                                                 std::string_view* context = nullptr);

// The log position and configuration of a snapshot. The host stores and transfers its data.
struct SnapshotMeta {
  LogId id = {};
  Configuration configuration = {};

  friend bool operator==(const SnapshotMeta&, const SnapshotMeta&) = default;
};

enum class Role : std::uint8_t { kFollower, kPreCandidate, kCandidate, kLeader };
std::string_view ToString(Role role);

enum class MessageType : std::uint8_t {
  kPreVote = 1,
  kPreVoteReply = 2,
  kVote = 3,
  kVoteReply = 4,
  kAppend = 5,
  kAppendReply = 6,
  kHeartbeat = 7,
  kHeartbeatReply = 8,
  // The core never sends this. The host steps it once the snapshot's data has arrived and is
  // durable.
  kSnapshot = 9,
  kTimeoutNow = 10,
  kReadIndex = 11,
  kReadIndexReply = 12,
};

// The value of Message::room with which a follower accepts entries without limit.
inline constexpr std::uint64_t kUnlimitedCapacity = std::numeric_limits<std::uint64_t>::max();
// Former name of kUnlimitedCapacity, kept for compatibility.
inline constexpr std::uint64_t kAnyRoom = kUnlimitedCapacity;

// A message between two peers of a group. The comment on each field names the message types that
// use it. In all other types the field has its default value.
struct Message {
  MessageType type = MessageType::kAppend;
  bool granted = false;  // kPreVoteReply, kVoteReply.
  // kVote: the election is part of a leader transfer, so voters disregard the current leader's
  // lease.
  bool transfer = false;
  // kAppendReply: the sender's log does not contain slice.prev.
  // kPreVoteReply: the sender has a higher priority and is campaigning itself.
  // kHeartbeatReply: this reply must not start a lease.
  bool rejected = false;
  // kAppendReply, kHeartbeatReply: the sender has lost entries that it had acknowledged (see
  // HardState::impaired_until). If `rejected` is set too, it has none of the receiver's log beyond
  // `hint`.
  bool impaired = false;
  // kHeartbeat: the group is idle, and the receiver may hibernate (see Options::quiet).
  // kHeartbeatReply: the sender has hibernated.
  bool quiet = false;
  // kPreVote, kHeartbeatReply: the sender's priority.
  // kHeartbeat: the highest priority among the voters that could succeed the sender.
  std::int32_t priority = 0;

  PeerId from = {};
  PeerId to = {};
  // The sender's term. In a kPreVote, and in a reply that grants it, this is instead the term in
  // which the candidate would campaign.
  Term term = {};

  LogId last_log = {};  // kPreVote, kVote: the candidate's last entry.

  LogSlice slice = {};  // kAppend: the entries after slice.prev. A probe may have none.
  // kAppend: the sender's commit index.
  // kHeartbeat: the sender's commit index, capped at the receiver's match index.
  Index commit = {};

  // kAppendReply, kHeartbeatReply: the sender's applied index.
  Index applied = {};
  // kAppendReply, kHeartbeatReply: how many more bytes of entries the sender accepts.
  std::uint64_t room = kUnlimitedCapacity;
  // kAppendReply: the index up to which the sender's log is durable and matches the leader's. In a
  // rejection, the index of the rejected slice.prev.
  // kHeartbeat: the sender's Raft::KeptFrom().
  Index match = {};
  // kAppendReply with `rejected`: the last entry at which the two logs may match (Raft 5.3).
  LogId hint = {};

  Round round = {};  // kHeartbeat, kHeartbeatReply.

  Rare<SnapshotMeta> snapshot = {};  // kSnapshot.

  // kReadIndex: a request from the follower's host to the leader's host, opaque to the core. The
  // leader's host may replace it with a response just before it calls Step(). If the read then
  // succeeds, the peer was already the leader at that moment, in a term no older than that of the
  // read index.
  // kReadIndexReply: the context as the leader's core received it.
  Rare<std::string> context = {};

  ReadId read = {};  // kReadIndex, kReadIndexReply.
  // kReadIndexReply: the read index, or zero if leadership was not confirmed and the read must be
  // retried.
  Index read_index = {};
};

// The inline capacity lets the leader of three replicas broadcast without allocating.
using Messages = SmallVector<Message, 2>;

// These return strings such as "1->2 Append term 3 prev 4@2 +2 commit 4", for traces, test scripts
// and check failures.
std::string ToString(const Message& message);
std::string ToString(const HardState& state);
std::string ToString(const Configuration& configuration);
std::string ToString(const Mark& mark);
std::string_view ToString(MessageType type);

}  // namespace rutile::raft
