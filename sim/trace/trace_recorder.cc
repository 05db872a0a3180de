#include "sim/trace/trace_recorder.h"

#include <cstdint>
#include <memory>

namespace rutile::sim {
namespace {

using raft::MessageType;

TraceRole RoleOf(raft::Role role) {
  switch (role) {
    case raft::Role::kFollower: return TraceRole::kFollower;
    case raft::Role::kPreCandidate: return TraceRole::kPreCandidate;
    case raft::Role::kCandidate: return TraceRole::kCandidate;
    case raft::Role::kLeader: return TraceRole::kLeader;
  }
  return TraceRole::kFollower;
}

// Returns nullopt for message types that the trace format lacks.
std::optional<TraceMessage> MessageOf(const raft::Message& message) {
  TraceMessage out{.term = message.term, .from = message.from, .to = message.to};
  switch (message.type) {
    case MessageType::kVote:
      out.type = TraceMessageType::kMsgVote;
      out.log_term = message.last_log.term;
      out.index = message.last_log.index;
      return out;
    case MessageType::kVoteReply:
      out.type = TraceMessageType::kMsgVoteResp;
      out.reject = !message.granted;
      return out;
    case MessageType::kAppend:
      out.type = TraceMessageType::kMsgApp;
      out.entries = message.slice.entries.size();
      out.log_term = message.slice.prev.term;
      out.index = message.slice.prev.index;
      out.commit = message.commit;
      return out;
    case MessageType::kAppendReply:
      out.type = TraceMessageType::kMsgAppResp;
      out.reject = message.rejected;
      out.index = message.match;
      out.log_term = message.hint.term;
      out.reject_hint = message.hint.index;
      return out;
    case MessageType::kHeartbeat:
      out.type = TraceMessageType::kMsgHeartbeat;
      out.commit = message.commit;
      return out;
    case MessageType::kHeartbeatReply: out.type = TraceMessageType::kMsgHeartbeatResp; return out;
    case MessageType::kSnapshot:
      if (!message.snapshot) return std::nullopt;
      out.type = TraceMessageType::kMsgSnap;
      out.entries = message.snapshot->id.index.value();
      return out;
    default: return std::nullopt;
  }
}

TraceName SendEventName(TraceMessageType type) {
  switch (type) {
    case TraceMessageType::kMsgApp:
    case TraceMessageType::kMsgSnap:
    case TraceMessageType::kMsgHeartbeat: return TraceName::kSendAppendEntriesRequest;
    case TraceMessageType::kMsgAppResp:
    case TraceMessageType::kMsgHeartbeatResp: return TraceName::kSendAppendEntriesResponse;
    case TraceMessageType::kMsgVote: return TraceName::kSendRequestVoteRequest;
    case TraceMessageType::kMsgVoteResp: return TraceName::kSendRequestVoteResponse;
  }
  return TraceName::kSendAppendEntriesRequest;
}

TraceName ReceiveEventName(TraceMessageType type) {
  switch (SendEventName(type)) {
    case TraceName::kSendAppendEntriesResponse: return TraceName::kReceiveAppendEntriesResponse;
    case TraceName::kSendRequestVoteRequest: return TraceName::kReceiveRequestVoteRequest;
    case TraceName::kSendRequestVoteResponse: return TraceName::kReceiveRequestVoteResponse;
    default: return TraceName::kReceiveAppendEntriesRequest;
  }
}

TraceLog LogOf(const raft::CoreView& view) {
  TraceLog log{.base = view.base};
  for (Index i = view.base.index.Next(); i <= view.last.index; i = i.Next()) {
    const Term term = view.tail->TermAt(i).value_or(Term());
    if (log.runs.empty() || log.runs.back().term != term) log.runs.push_back({i, term});
  }
  return log;
}

// Returns the configuration in the last log entry, or null if that is not a configuration entry.
std::shared_ptr<const TraceConf> ConfOfLast(const raft::CoreView& view) {
  const Index last = view.last.index;
  const auto slice = view.tail->Read(last.Prev(), last, SIZE_MAX);
  if (!slice || slice->empty() || slice->entries[0].type != EntryType::kConfig) return nullptr;
  const auto all = raft::DecodeConfiguration(slice->entries[0].payload.view());
  if (!all) return nullptr;
  return std::make_shared<const TraceConf>(TraceConf{all->voters, all->outgoing});
}

}  // namespace

void TraceRecorder::Emit(const TraceEvent& event) {
  if (challenged_leader_) return held_.push_back(event);
  sink_(event);
}

void TraceRecorder::EmitSend(TraceEvent event, const TraceMessage& message) {
  event.name = SendEventName(message.type);
  event.message = message;
  Emit(event);
}

void TraceRecorder::EmitConfChange(const raft::CoreView& view, TraceName next) {
  Replica& replica = replicas_[view.id];
  std::shared_ptr<const TraceConf>& known = replica.conf;
  const raft::Configuration& now = *view.configuration;
  const bool is_first = known == nullptr;
  if (!is_first && known->voters == now.voters && known->outgoing == now.outgoing) return;
  known = std::make_shared<const TraceConf>(TraceConf{now.voters, now.outgoing});
  if (is_first) return;
  const Term term = replica.term;
  const PeerId vote = replica.vote;
  const TraceRole role = replica.role;
  TraceEvent event = MakeEvent(view, TraceName::kApplyConfChange);
  event.new_conf = event.conf;
  // A node that becomes the only voter may win an election in the same step. The configuration took
  // effect before that, so this event shows the earlier term, vote and role.
  if (IsRoleChange(next)) {
    event.term = term;
    event.vote = vote;
    event.role = role;
  }
  Emit(event);
}

TraceEvent TraceRecorder::MakeEvent(const raft::CoreView& view, TraceName name) {
  EmitConfChange(view, name);
  Replica& replica = replicas_[view.id];
  replica.term = view.term;
  replica.vote = view.vote;
  replica.role = RoleOf(view.role);
  return {.group = group_,
          .name = name,
          .node = view.id,
          .term = view.term,
          .vote = view.vote,
          .commit = view.committed,
          .role = replica.role,
          .log = view.last.index,
          .conf = replica.conf};
}

void TraceRecorder::OnStart(const raft::CoreView& view, const raft::HardState& hard_state) {
  replicas_[view.id] = {.durable = hard_state};
  TraceEvent event = MakeEvent(view, TraceName::kInitState);
  event.durable = {hard_state.term, hard_state.vote, view.durable, hard_state.impaired_until};
  event.found = LogOf(view);
  Emit(event);
}

void TraceRecorder::OnInput(const raft::CoreView& view, const raft::CoreInput& input) {
  Replica& replica = replicas_[view.id];
  if (input.kind == raft::CoreInput::Kind::kDurable) {
    while (!replica.pending_states.empty() &&
           replica.pending_states.front().first <= input.mark->write) {
      replica.durable = replica.pending_states.front().second;
      replica.pending_states.pop_front();
    }
    replica.ready = true;
  }
  if (input.message == nullptr) return;
  // Skip the messages that the core drops without handling them.
  const raft::Message& message = *input.message;
  if (message.to != view.id || message.from == view.id || message.from.IsZero()) return;
  if (view.role == raft::Role::kLeader && message.term > view.term) {
    challenged_leader_ = MakeEvent(view, TraceName::kSendAppendEntriesRequest);
  }
  if (auto received = MessageOf(message)) {
    TraceEvent event = MakeEvent(view, ReceiveEventName(received->type));
    event.message = *received;
    if (message.snapshot) event.snapshot = message.snapshot->id;
    Emit(event);
  }
}

void TraceRecorder::EmitReady(const raft::CoreView& view) {
  Replica& replica = replicas_[view.id];
  if (!replica.ready) return;
  replica.ready = false;
  TraceEvent event = MakeEvent(view, TraceName::kReady);
  event.durable = {replica.durable.term, replica.durable.vote, view.durable,
                   replica.durable.impaired_until};
  Emit(event);
}

void TraceRecorder::EmitToSelf(const raft::CoreView& view, TraceMessageType type, Index index) {
  TraceEvent event = MakeEvent(view, SendEventName(type));
  event.message = {.type = type, .term = view.term, .from = view.id, .to = view.id, .index = index};
  Emit(event);
  event.name = ReceiveEventName(type);
  Emit(event);
}

void TraceRecorder::OnChange(const raft::CoreView& view, raft::CoreChange change) {
  switch (change) {
    case raft::CoreChange::kFollower: return Emit(MakeEvent(view, TraceName::kBecomeFollower));
    case raft::CoreChange::kPreCandidate: return;  // The specification has no pre-votes.
    case raft::CoreChange::kCandidate: return Emit(MakeEvent(view, TraceName::kBecomeCandidate));
    case raft::CoreChange::kLeader: return Emit(MakeEvent(view, TraceName::kBecomeLeader));
    case raft::CoreChange::kOwnVote:
      EmitReady(view);
      return EmitToSelf(view, TraceMessageType::kMsgVoteResp, Index());
    case raft::CoreChange::kOwnDurable:
      EmitReady(view);
      return EmitToSelf(view, TraceMessageType::kMsgAppResp, view.durable);
    case raft::CoreChange::kOwnEntry: {
      TraceEvent event = MakeEvent(view, TraceName::kReplicate);
      event.log = event.log.Prev();
      event.new_conf = ConfOfLast(view);
      if (event.new_conf != nullptr) event.name = TraceName::kChangeConf;
      return Emit(event);
    }
    case raft::CoreChange::kOwnConfiguration:
      return EmitConfChange(view, TraceName::kApplyConfChange);
    case raft::CoreChange::kCommitted: return Emit(MakeEvent(view, TraceName::kCommit));
  }
}

void TraceRecorder::OnFinish(const raft::CoreView& view, const raft::Effects& effects) {
  auto message = effects.messages.begin();
  if (const std::optional<TraceEvent> leader = std::exchange(challenged_leader_, {})) {
    for (; message != effects.messages.end() && message->term < view.term; ++message) {
      if (const auto sent = MessageOf(*message)) EmitSend(*leader, *sent);
    }
    for (const TraceEvent& event : std::exchange(held_, {})) Emit(event);
  }
  Replica& replica = replicas_[view.id];
  EmitReady(view);
  if (effects.write && effects.write->hard_state) {
    replica.pending_states.emplace_back(effects.write->log.mark.write, *effects.write->hard_state);
  }
  for (; message != effects.messages.end(); ++message) {
    if (const auto sent = MessageOf(*message)) {
      EmitSend(MakeEvent(view, SendEventName(sent->type)), *sent);
    }
  }
}

}  // namespace rutile::sim
