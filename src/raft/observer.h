#pragma once

#include <cstddef>
#include <cstdint>

#include "raft/log_tail.h"
#include "raft/raft.h"
#include "raft/types.h"

namespace rutile::raft {

// The state of a Raft core as an Observer sees it. The cursors are copies of those in LogTail, so
// that an observer can be tested with values that a correct core would never produce.
struct CoreView {
  PeerId id = {};
  Term term = {};
  PeerId vote = {};
  bool impaired = false;
  Role role = Role::kFollower;
  PeerId leader = {};
  LogId base = {};
  LogId last = {};
  Index applied = {};
  Index applying = {};
  Index committed = {};
  Index durable = {};
  Index submitted = {};
  Index first_resident = {};
  std::size_t resident_bytes = 0;
  bool apply_before_durable = true;
  const Configuration* configuration = nullptr;  // Never null.
  // The oldest known configuration: the one in effect at `base`, or at the applied index when the
  // core started. Never null.
  const Configuration* base_configuration = nullptr;
  const LogTail* tail = nullptr;  // Valid only during the call. Never null.
};

// An input that the core is about to handle. The pointers are valid only during the call.
struct CoreInput {
  enum class Kind : std::uint8_t {
    kTick,
    kMessage,
    kPropose,
    kReadIndex,
    kCampaign,
    kTransfer,
    kDurable,
    kApplied,
    kColdRead,
    kSnapshotSent,
    kUnreachable,
    kPriority,
    kLimits,
    kLiveness,
  };
  Kind kind = Kind::kTick;
  const Message* message = nullptr;  // Set for kMessage.
  const Mark* mark = nullptr;        // Set for kDurable.
  Index index = {};                  // Set for kApplied.
};

// The intermediate steps that the core reports while it handles one input. All other changes can be
// derived from the views before and after the input.
enum class CoreChange : std::uint8_t {
  kFollower,          // The peer is now a follower, possibly with a new term or leader.
  kPreCandidate,      // The peer is now a pre-candidate.
  kCandidate,         // The peer is now a candidate. Its vote for itself is not durable yet.
  kLeader,            // The peer is now the leader. It has not appended its empty entry yet.
  kOwnVote,           // The candidate's vote for itself is durable and about to be counted.
  kOwnEntry,          // The leader has appended one entry.
  kOwnConfiguration,  // The leader has adopted the configuration that it just appended.
  kOwnDurable,        // The leader is about to count its own new durable index.
  kCommitted,         // The leader has advanced the commit index.
};

// Receives the inputs, intermediate steps and outputs of one Raft core. Tests and the simulator use
// it to check invariants and to record traces. Production does not use it.
//
// The core calls it synchronously, on the core's executor, in the order of events. An observer must
// not call back into the core or modify anything.
class Observer {
 public:
  virtual ~Observer() = default;

  // Called once, before any other method, when the core has been constructed from recovered state.
  virtual void OnStart(const CoreView& view, const HardState& hard_state) = 0;
  // Called before the core handles `input`. Inputs that are rejected up front are not reported.
  virtual void OnInput(const CoreView& view, const CoreInput& input) = 0;
  virtual void OnChange(const CoreView& view, CoreChange change) = 0;
  // Called when the leader has updated the match or next index of `peer`.
  virtual void OnProgress(const CoreView& view, PeerId peer, Index match, Index next) = 0;
  // Called after the core has handled an input, with the effects that it is about to return.
  virtual void OnFinish(const CoreView& view, const Effects& effects) = 0;
  // Called after the log was compacted or payloads were evicted.
  virtual void OnLetGo(const CoreView& view) = 0;
};

}  // namespace rutile::raft
