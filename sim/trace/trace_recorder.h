#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "raft/observer.h"
#include "sim/trace/trace_event.h"

namespace rutile::sim {

// Translates what the Raft cores of one group do into TraceEvents and passes them to a sink.
// Messages that the trace format lacks (pre-votes, reads, requests to campaign) are omitted.
//
// As in etcd's specification, a leader's acknowledgment of its own log and a candidate's vote for
// itself are messages to itself. Ready means that a write has become durable, and its prop.durable
// is the state on disk.
//
// Not thread-safe: all cores of the group must call it on one thread.
class TraceRecorder final : public raft::Observer {
 public:
  using Sink = std::function<void(const TraceEvent& event)>;
  TraceRecorder(RegionId group, Sink sink) : group_(group), sink_(std::move(sink)) {}

  void OnStart(const raft::CoreView& view, const raft::HardState& hard_state) override;
  void OnInput(const raft::CoreView& view, const raft::CoreInput& input) override;
  void OnChange(const raft::CoreView& view, raft::CoreChange change) override;
  void OnProgress(const raft::CoreView&, PeerId, Index, Index) override {}
  void OnFinish(const raft::CoreView& view, const raft::Effects& effects) override;
  void OnLetGo(const raft::CoreView&) override {}

 private:
  struct Replica {
    // The hard states that were submitted and are not durable yet, oldest first.
    std::deque<std::pair<raft::WriteNumber, raft::HardState>> pending_states = {};
    raft::HardState durable = {};
    bool ready = false;  // A write became durable in this input, and Ready is not emitted yet.
    std::shared_ptr<const TraceConf> conf = {};
    // The term, vote and role in the last event.
    Term term = {};
    PeerId vote = {};
    TraceRole role = {};
  };

  // Emits ApplyConfChange if the configuration has changed since the last event. `next` is the
  // event that will follow.
  void EmitConfChange(const raft::CoreView& view, TraceName next);
  TraceEvent MakeEvent(const raft::CoreView& view, TraceName name);
  void Emit(const TraceEvent& event);
  // Emits the sending of `message` by a node in the state of `event`.
  void EmitSend(TraceEvent event, const TraceMessage& message);
  void EmitReady(const raft::CoreView& view);
  void EmitToSelf(const raft::CoreView& view, TraceMessageType type, Index index);

  const RegionId group_;
  const Sink sink_;
  std::map<PeerId, Replica> replicas_;
  // A hibernated leader sends heartbeats before it handles the message that wakes it, but we see
  // them only at the end of the call. If that message has a higher term, the events of the call are
  // held back, and the heartbeats are emitted first, in this state.
  std::optional<TraceEvent> challenged_leader_;
  std::vector<TraceEvent> held_;
};

}  // namespace rutile::sim
