#include "sim/report/timeline_observer.h"

#include <algorithm>
#include <utility>

namespace rutile::sim {
namespace {

constexpr std::size_t kMaxTermRuns = 6;  // More do not fit on a screen.

// Formats entries like "11@2" or "11@2..14@2".
std::string ShowEntries(const LogSlice& slice) {
  const std::string first = ToString(slice.entries.front().id);
  return slice.entries.size() == 1 ? first : first + ".." + ToString(slice.last());
}

// Formats the last entry that was dispatched to apply.
std::string ShowLastDispatched(const TimelineReplica& replica) {
  Term term = replica.base.term;
  for (const raft::TermRun& run : replica.runs) {
    if (run.start <= replica.applying) term = run.term;
  }
  return ToString(LogId{term, replica.applying});
}

// Formats a message without its sender and receiver.
std::string ShowContent(const raft::Message& message) {
  std::string text = ToString(message);
  text.erase(0, text.find(' ') + 1);
  if (!message.slice.empty()) text += " [" + ShowEntries(message.slice) + "]";
  return text;
}

}  // namespace

std::string TimelineGroupObserver::NameOf(PeerId peer) const {
  const std::size_t node = recorder_.NodeOf(group_, peer);
  return node == kNoNode ? "peer " + ToString(peer) : recorder_.options_.nodes[node];
}

TimelineMessage TimelineGroupObserver::Show(const raft::Message& message) const {
  return {.group = group_,
          .from = recorder_.NodeOf(group_, message.from),
          .to = recorder_.NodeOf(group_, message.to),
          .type = message.type,
          .text = ShowContent(message)};
}

std::string TimelineGroupObserver::Show(const raft::HardState& state) const {
  return "term " + ToString(state.term) +
         (state.vote.IsZero() ? "" : ", vote " + NameOf(state.vote)) + ", commit " +
         ToString(state.commit);
}

TimelineReplica TimelineGroupObserver::CaptureState(const raft::CoreView& view) const {
  TimelineReplica out{.is_up = true,
                      .role = view.role,
                      .term = view.term,
                      .vote = recorder_.NodeOf(group_, view.vote),
                      .leader = recorder_.NodeOf(group_, view.leader),
                      .base = view.base,
                      .applied = view.applied,
                      .applying = view.applying,
                      .committed = view.committed,
                      .durable = view.durable,
                      .submitted = view.submitted,
                      .last = view.last.index,
                      .first_resident = view.first_resident};
  for (LogId end = view.last; end.index > view.base.index && out.runs.size() < kMaxTermRuns;) {
    LogId before = view.base;
    if (!end.term.IsZero()) before = view.tail->FindAgreement({end.term.Prev(), end.index});
    out.runs.push_back({before.index.Next(), end.term});
    end = before;
  }
  std::reverse(out.runs.begin(), out.runs.end());
  return out;
}

std::optional<std::uint64_t> TimelineGroupObserver::Add(PeerId peer, TimelineStep::Kind kind,
                                                        const std::string& text) {
  return recorder_.Add({.kind = kind,
                        .node = recorder_.NodeOf(group_, peer),
                        .group = group_,
                        .text = text,
                        .after = replicas_[peer].now});
}

void TimelineGroupObserver::OnStart(const raft::CoreView& view, const raft::HardState& hard_state) {
  replicas_[view.id] = {.now = CaptureState(view)};
  Add(view.id, TimelineStep::Kind::kStart,
      "starts with " + Show(hard_state) + ", log " + ToString(view.base) + " to " +
          ToString(view.last) + ", applied " + ToString(view.applied));
}

void TimelineGroupObserver::OnInput(const raft::CoreView& view, const raft::CoreInput& input) {
  using Kind = raft::CoreInput::Kind;
  Replica& replica = replicas_[view.id];
  replica.received.reset();
  replica.is_in_input = true;
  switch (input.kind) {
    case Kind::kTick: replica.input = "tick"; return;
    case Kind::kPropose: replica.input = "gets proposals"; return;
    case Kind::kReadIndex: replica.input = "gets a read index request"; return;
    case Kind::kCampaign: replica.input = "is told to campaign"; return;
    case Kind::kTransfer: replica.input = "is told to transfer leadership"; return;
    case Kind::kDurable:
      replica.input = "has persisted its log up to " + ToString(input.mark->index);
      return;
    case Kind::kApplied: replica.input = "has applied up to " + ToString(input.index); return;
    case Kind::kColdRead: replica.input = "has read evicted entries from disk"; return;
    case Kind::kSnapshotSent: replica.input = "has sent a snapshot"; return;
    case Kind::kUnreachable: replica.input = "cannot reach a peer"; return;
    case Kind::kPriority: replica.input = "gets a new election priority"; return;
    case Kind::kLimits: replica.input = "gets new limits"; return;
    case Kind::kLiveness: replica.input = "gets a store liveness update"; return;
    case Kind::kMessage:
      replica.received = Show(*input.message);
      replica.input = "gets from " + NameOf(input.message->from) + ": " + replica.received->text;
      return;
  }
}

std::string TimelineGroupObserver::Show(const raft::LogWrite& write) const {
  std::string text;
  const LogSlice& slice = write.log.slice;
  if (write.log.reset) {
    text = "writes that its log begins after " + ToString(slice.prev);
  } else if (write.log.cut) {
    text = "writes that its log ends at " + ToString(slice.prev);
  }
  if (!slice.empty()) {
    text += text.empty() ? "writes " : ", then ";
    text += ShowEntries(slice);
  }
  if (write.hard_state) {
    text += (text.empty() ? "writes " : ", with ") + Show(*write.hard_state);
  }
  return text;
}

std::string TimelineGroupObserver::DescribeEffects(const TimelineReplica& before,
                                                   const TimelineReplica& after,
                                                   const raft::Effects& effects) const {
  std::vector<std::string> parts;
  if (before.role != after.role || (before.term != after.term)) {
    parts.push_back("is " + std::string(ToString(after.role)) + " in term " + ToString(after.term));
  }
  if (before.leader != after.leader && after.leader != kNoNode &&
      after.role != raft::Role::kLeader) {
    parts.push_back("follows " + recorder_.options_.nodes[after.leader]);
  }
  if (effects.install) parts.push_back("installs a snapshot at " + ToString(effects.install->id));
  if (effects.write) {
    if (const std::string text = Show(*effects.write); !text.empty()) parts.push_back(text);
  }
  if (before.committed < after.committed) parts.push_back("commits " + ToString(after.committed));
  if (!effects.committed.empty()) {
    parts.push_back("dispatches " + ShowEntries(effects.committed));
  } else if (before.applying < after.applying && !effects.install) {
    // A core that poisons itself does not return the effects that it had produced so far.
    parts.push_back("dispatches " + ShowLastDispatched(after));
  }
  for (const raft::ReadReady& read : effects.reads) {
    parts.push_back("may read at " + ToString(read.index));
  }
  for (const raft::ColdRead& read : effects.cold_reads) {
    parts.push_back("reads from disk the entries after " + ToString(read.prev));
  }
  for (const raft::SnapshotWanted& wanted : effects.snapshots) {
    parts.push_back("requests a snapshot for " + NameOf(wanted.to_peer));
  }
  if (!effects.poisoned.empty()) {
    // Omit the rest of the text, which is a dump of the core's state for the log.
    const std::string why = effects.poisoned.substr(0, effects.poisoned.find(": peer "));
    parts.push_back("stops on a broken invariant: " + why);
  }
  std::string text;
  for (const std::string& part : parts) text += (text.empty() ? "" : "; ") + part;
  return text;
}

void TimelineGroupObserver::OnFinish(const raft::CoreView& view, const raft::Effects& effects) {
  Replica& replica = replicas_[view.id];
  replica.is_in_input = false;
  const TimelineReplica before = std::exchange(replica.now, CaptureState(view));
  const std::string description = DescribeEffects(before, replica.now, effects);
  const bool has_effect =
      !description.empty() || !effects.messages.empty() || before != replica.now;
  if (!replica.received && !has_effect) return;
  const auto step = Add(view.id, TimelineStep::Kind::kInput,
                        replica.input + (description.empty() ? "" : " \u2192 " + description));
  if (!step) return;
  if (replica.received) recorder_.OnReceived(*step, *replica.received);
  for (const raft::Message& message : effects.messages) recorder_.OnSent(*step, Show(message));
}

void TimelineGroupObserver::OnRunAborted() {
  for (auto& [peer, replica] : replicas_) {
    if (!std::exchange(replica.is_in_input, false)) continue;
    const auto step =
        Add(peer, TimelineStep::Kind::kInput, replica.input + " \u2192 did not finish");
    if (step && replica.received) recorder_.OnReceived(*step, *replica.received);
  }
}

void TimelineGroupObserver::OnLetGo(const raft::CoreView& view) {
  Replica& replica = replicas_[view.id];
  const TimelineReplica before = std::exchange(replica.now, CaptureState(view));
  if (before == replica.now) return;
  Add(view.id, TimelineStep::Kind::kInput,
      before.base != replica.now.base
          ? "compacts its log up to " + ToString(replica.now.base.index)
          : "evicts the entries before " + ToString(replica.now.first_resident));
}

}  // namespace rutile::sim
