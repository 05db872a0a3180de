// How a follower handles appends (Raft 5.3), heartbeats and snapshots (Raft 7).

#include <algorithm>
#include <cstdint>
#include <utility>

#include "base/diagnostics/probe.h"
#include "raft/core/core.h"
#include "raft/state/witness.h"

namespace rutile::raft {
namespace {

// A snapshot beyond this index is malformed. At a million entries a second, a log would reach it
// in 300,000 years.
constexpr std::uint64_t kMaxSnapshotIndex = std::uint64_t{1} << 63;

}  // namespace

bool Raft::Core::AcceptLeader(PeerId from) {
  const PeerId known = self_.leader();
  if (leadership_ || (!known.IsZero() && known != from)) {
    Poison("peer " + ToString(from) + " leads the same term");
    return false;
  }
  if (self_.role() != Role::kFollower || known != from) BecomeFollower(self_.term(), from);
  timer_.OnLeaderContact(self_.options(), self_.now());
  return true;
}

void Raft::Core::HandleAppend(Message& message) {
  if (!message.slice.Validate() || message.slice.last().term > message.term) return;
  if (!PrepareForStorage(message.slice, self_.options().witness)) return;
  if (!AcceptLeader(message.from)) return;
  const LogSlice& slice = message.slice;
  LogTail& tail = self_.tail();

  // A compacted entry is committed, so it is in every leader's log and matches without a check.
  if (slice.prev.index >= tail.base().index && !tail.Contains(slice.prev)) {
    if (slice.prev.index <= tail.committed()) {
      return Poison("the leader's log lacks what is committed here: " + ToString(message));
    }
    RUTILE_SOMETIMES(slice.prev.index <= tail.last().index,
                     "raft: an append is rejected because of a term mismatch");
    Message reply = self_.MakeMessage(MessageType::kAppendReply, message.from);
    reply.rejected = true;
    reply.match = slice.prev.index;
    reply.hint = tail.FindAgreement(slice.prev);
    return self_.Promise(std::move(reply));
  }

  // One message is one state change: truncate, append, commit. Entries are dispatched to apply only
  // after that, when the call finishes.
  const LogId verified = slice.last();
  const bool has_config_entry =
      std::any_of(slice.entries.begin(), slice.entries.end(),
                  [](const Entry& entry) { return entry.type == EntryType::kConfig; });
  const Entries configurations = has_config_entry ? slice.entries : Entries();
  const Epoch epoch = tail.epoch();
  const Index cached_from = tail.first_resident();
  if (!tail.Append(std::move(message.slice))) {
    return Poison("the leader replaces what is committed here: up to " + ToString(verified));
  }
  const bool truncated = tail.epoch() != epoch;
  if (has_config_entry || truncated) {
    if (FollowConfigurations(configurations)) self_.effects().state_changed = true;
  }
  RUTILE_SOMETIMES(truncated, "raft: a follower truncates its log");
  RUTILE_SOMETIMES(truncated && message.commit >= verified.index && cached_from <= verified.index,
                   "raft: one message replaces cached entries and commits the new ones");
  RUTILE_SOMETIMES(verified.index <= tail.base().index,
                   "raft: an append contains only compacted entries");
  RUTILE_SOMETIMES(verified.index < tail.last().index,
                   "raft: a stale append ends before the follower's last entry");
  // Beyond what this message has verified, the log may still differ from the leader's.
  tail.CommitTo(std::min(message.commit, verified.index));
  self_.Acknowledge(message.from, std::max(verified.index, tail.committed()));
}

bool Raft::Core::FollowConfigurations(const Entries& entries) {
  const ConfigurationHistory::Update update = self_.FollowConfigurations(entries);
  if (update.undecodable) {
    Poison("undecodable configuration at " + rutile::ToString(*update.undecodable));
  }
  return update.changed;
}

void Raft::Core::HandleHeartbeat(const Message& message) {
  if (!AcceptLeader(message.from)) return;
  LogTail& tail = self_.tail();
  // A heartbeat commits only entries that this peer has acknowledged, so any that it lacks have
  // been lost.
  const bool lacks_entries = message.commit > tail.last().index;
  RUTILE_SOMETIMES(lacks_entries,
                   "raft: a heartbeat commits entries that an impaired peer has lost");
  if (lacks_entries && !self_.impaired()) {
    return Poison("acknowledged entries are missing: " + ToString(message));
  }
  // The log of an impaired peer is a prefix of what it had acknowledged.
  tail.CommitTo(std::min(message.commit, tail.last().index));
  timer_.set_preferred_priority(message.priority);
  leader_kept_from_ = message.match;
  Message& reply = self_.Promise(MessageType::kHeartbeatReply, message.from);
  reply.round = message.round;
  reply.priority = self_.options().priority;
  reply.quiet = hibernation_.OnHeartbeat(self_, message, !forwarded_reads_.empty());
}

// A snapshot does not identify the leader, because its sender may have been deposed while sending
// it.
void Raft::Core::HandleSnapshot(const Message& message) {
  if (!message.snapshot || !message.snapshot->configuration.IsValid()) return;
  const SnapshotMeta& meta = *message.snapshot;
  if (meta.id.term > message.term || meta.id.index.value() > kMaxSnapshotIndex) return;
  // A candidate has described its log to the voters and must not replace it.
  const Role role = self_.role();
  RUTILE_SOMETIMES(role == Role::kCandidate, "raft: a candidate receives a snapshot");
  if (role == Role::kLeader || role == Role::kCandidate) return;
  LogTail& tail = self_.tail();
  RUTILE_SOMETIMES(meta.id.index <= tail.committed(), "raft: a snapshot is older than the log");

  if (meta.id.index > tail.committed()) {
    if (tail.Contains(meta.id)) {
      RUTILE_SOMETIMES(true, "raft: the log already contains a snapshot's last entry");
      // The entries after the snapshot may have been acknowledged and must stay.
      tail.CommitTo(meta.id.index);
    } else {
      RUTILE_SOMETIMES(tail.last().index > meta.id.index, "raft: a snapshot replaces a longer log");
      // The pre-votes were requested for the old log and the old configuration.
      if (role == Role::kPreCandidate) BecomeFollower(self_.term(), self_.leader());
      self_.InstallSnapshot(meta);
    }
  }
  // Even an outdated snapshot is answered, so that the leader learns where to continue.
  self_.Acknowledge(self_.leader().IsZero() ? message.from : self_.leader(), tail.committed());
}

void Raft::Core::HandleReadIndexReply(Message& message) {
  // The sender does not matter, because the number was never used for another request.
  if (const std::optional<ReadId> id = forwarded_reads_.Take(message.read)) {
    self_.effects().reads.push_back(
        {.id = *id, .index = message.read_index, .context = std::move(message.context)});
  }
}

void Raft::Core::FailReads(const std::vector<ReadId>& ids) {
  for (ReadId id : ids) self_.effects().reads.push_back({.id = id});
}

}  // namespace rutile::raft
