#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "raft/types.h"

namespace rutile::sim {

// The kinds of events at a Raft node. The names and the line format are those of the trace
// validation in etcd's Raft library (its directory tla/), with one JSON object per line:
//   {"tag":"trace","group":2,"event":{"name":..,"nid":..,"state":{..},"role":..,"log":..,
//    "conf":[[..],[..]],"msg":{..},"prop":{..}}}
// Other members of the outer object are ignored. `state`, `role`, `log` and `conf` show the node
// after the event, except that they show it before a Receive or Replicate event.
enum class TraceName : std::uint8_t {
  kInitState,
  kBecomeCandidate,
  kBecomeFollower,
  kBecomeLeader,
  kCommit,
  kReplicate,
  kChangeConf,
  kApplyConfChange,
  kReady,
  kSendAppendEntriesRequest,
  kReceiveAppendEntriesRequest,
  kSendAppendEntriesResponse,
  kReceiveAppendEntriesResponse,
  kSendRequestVoteRequest,
  kReceiveRequestVoteRequest,
  kSendRequestVoteResponse,
  kReceiveRequestVoteResponse,
  kSendSnapshot,
  kReceiveSnapshot,
};
std::string_view ToString(TraceName name);
// Returns whether `name` is BecomeFollower, BecomeCandidate or BecomeLeader.
bool IsRoleChange(TraceName name);

enum class TraceRole : std::uint8_t { kFollower, kCandidate, kLeader, kPreCandidate };
std::string_view ToString(TraceRole role);

enum class TraceMessageType : std::uint8_t {
  kMsgApp,
  kMsgAppResp,
  kMsgVote,
  kMsgVoteResp,
  kMsgSnap,
  kMsgHeartbeat,
  kMsgHeartbeatResp,
};
std::string_view ToString(TraceMessageType type);

struct TraceMessage {
  TraceMessageType type = TraceMessageType::kMsgApp;
  Term term = {};
  PeerId from = {};
  PeerId to = {};
  std::uint64_t entries = 0;  // The number of entries. For MsgSnap, the snapshot's index.
  Term log_term = {};
  Index index = {};
  Index commit = {};
  bool reject = false;
  Index reject_hint = {};

  friend bool operator==(const TraceMessage&, const TraceMessage&) = default;
};

// The voters of a configuration. `outgoing` is nonempty only in a joint configuration.
struct TraceConf {
  raft::PeerIds voters = {};
  raft::PeerIds outgoing = {};

  friend bool operator==(const TraceConf&, const TraceConf&) = default;
};

// The entries from `start` up to the next run all have `term`.
struct TraceRun {
  Index start = {};
  Term term = {};

  friend bool operator==(const TraceRun&, const TraceRun&) = default;
};

// The state on a node's disk, from prop.durable of Ready and InitState. Durability rules are not
// checked for a trace without it.
struct TraceDurable {
  Term term = {};
  PeerId vote = {};
  Index log = {};
  // Set if the disk has lost entries. The node votes as if its log still ended at this id.
  Rare<LogId> impaired = {};

  friend bool operator==(const TraceDurable&, const TraceDurable&) = default;
};

// The log that a node recovered, from prop.log of InitState.
struct TraceLog {
  LogId base = {};
  std::vector<TraceRun> runs = {};

  friend bool operator==(const TraceLog&, const TraceLog&) = default;
};

// One line of a trace. docs/internals/formats/raft-trace.md describes the format.
struct TraceEvent {
  RegionId group = {};
  TraceName name = TraceName::kInitState;
  PeerId node = {};
  Term term = {};
  PeerId vote = {};
  Index commit = {};
  TraceRole role = TraceRole::kFollower;
  Index log = {};                              // The last index.
  std::shared_ptr<const TraceConf> conf = {};  // Never null.
  std::optional<TraceMessage> message = {};    // Set for Send and Receive events.
  std::optional<TraceDurable> durable = {};    // prop.durable.
  std::optional<TraceLog> found = {};          // prop.log.
  std::optional<LogId> snapshot = {};          // prop.snapshot of a received MsgSnap.
  // prop.cc. For ChangeConf it is the content of the appended entry, or null if the trace omits it.
  // For ApplyConfChange it is the configuration now in effect.
  std::shared_ptr<const TraceConf> new_conf = {};
};

// Returns the event as one line of JSON, without a newline.
std::string ToJson(const TraceEvent& event);
// Parses one line. Returns nullopt for an object without "tag":"trace". A kInvalidArgument error
// names the member that is missing or invalid, and what was expected.
Result<std::optional<TraceEvent>> ParseTraceEvent(std::string_view line);

}  // namespace rutile::sim
