#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "sim/trace/trace_checker.h"

namespace rutile::sim {

// The model of one Raft group inside TraceChecker: the protocol variables of every node, and one
// method per kind of event that checks the event and updates them. Not thread-safe.
class TraceChecker::Group {
 public:
  std::optional<std::string> Check(const TraceEvent& event);

 private:
  // A log, reduced to the term at each index. `base` is the entry before the first.
  struct Log {
    LogId base = {};
    std::deque<Term> terms = {};

    Index last() const { return Index(base.index.value() + terms.size()); }
    std::optional<Term> TermAt(Index index) const;
    bool Contains(LogId id) const { return TermAt(id.index) == std::optional(id.term); }
    LogId LastId() const { return {*TermAt(last()), last()}; }
    void TruncateAfter(Index kept) { terms.resize(kept.DistanceFrom(base.index)); }
  };
  struct Sent {
    TraceMessage message = {};
    std::vector<Term> terms = {};  // For MsgApp, the terms of its entries.
  };
  struct Node {
    Term term = {};
    PeerId vote = {};
    Index commit = {};
    TraceRole role = TraceRole::kFollower;
    Log log = {};
    std::shared_ptr<const TraceConf> conf = {};        // The configuration in effect.
    std::shared_ptr<const TraceConf> first_conf = {};  // The configuration at its first start.
    std::optional<TraceDurable> durable = {};
    std::set<PeerId> votes = {};           // The votes granted to this node as a candidate.
    std::map<PeerId, Index> matches = {};  // The match indexes of this node as a leader.
    // The last received message, until the node's next event shows its effect.
    std::optional<Sent> pending = {};
    std::optional<LogId> snapshot = {};  // Set while `pending` is a MsgSnap.
  };

  // The reason why an event is not allowed, or nullopt if it is allowed.
  using Violation = std::optional<std::string>;

  Violation Init(const TraceEvent& event);
  bool MayRestartEmpty(const TraceEvent& event, const Node& before) const;
  Violation CheckRecoveredState(const TraceEvent& event, const Node* before, const Log& log) const;
  Violation ChangeRole(Node& node, const TraceEvent& event);
  Violation BecomeFollower(Node& node, const TraceEvent& event);
  Violation BecomeCandidate(Node& node, const TraceEvent& event);
  Violation BecomeLeader(Node& node, const TraceEvent& event);
  Violation Replicate(Node& node, const TraceEvent& event);
  Violation ChangeConf(Node& node, const TraceEvent& event);
  Violation ApplyConf(Node& node, const TraceEvent& event);
  // Checks that the configuration in effect is the newest one in the log.
  Violation CheckConf(const Node& node) const;
  // Returns the newest configuration entry in the log, or null if there is none.
  const std::pair<const LogId, std::shared_ptr<const TraceConf>>* NewestConf(const Log& log) const;
  std::shared_ptr<const TraceConf> ExpectedConf(const Node& node) const;
  Violation Commit(Node& node, const TraceEvent& event);
  Violation Ready(Node& node, const TraceEvent& event);
  Violation Send(Node& node, const TraceEvent& event);
  Violation SendAppend(Node& node, const TraceMessage& message);
  Violation SendHeartbeat(const Node& node, const TraceMessage& message) const;
  Violation SendAck(const Node& node, const TraceMessage& message) const;
  Violation SendVoteRequest(const Node& node, const TraceMessage& message) const;
  Violation SendVote(const Node& node, const TraceMessage& message);
  Violation Receive(Node& node, const TraceEvent& event);
  // Applies the effect of the last received message, which must be visible in the event `shown`.
  Violation ApplyPendingMessage(Node& node, const TraceEvent& shown);
  Violation ApplyAppend(Node& node, const Sent& received);
  Violation ApplySnapshot(Node& node, LogId snapshot);
  Violation ApplyVoteRequest(Node& node, const TraceMessage& message, const TraceEvent& shown);
  // Checks that the event shows the state that the node must have.
  static Violation CheckState(const Node& node, const TraceEvent& event);
  Violation FollowCommit(Node& node, Index commit);
  bool IsQuorum(const TraceConf& conf, const std::set<PeerId>& nodes) const;
  const Term* CommittedAt(Index index) const;
  bool IsCommitted(LogId id) const;
  static Violation CheckTermDurable(const Node& node, Term term);

  std::map<PeerId, Node> nodes_;
  std::map<Term, PeerId> leaders_;
  std::map<std::pair<PeerId, Term>, PeerId> votes_;
  std::map<LogId, LogId> predecessors_;  // The predecessor of every entry ever written.
  // All sent messages, keyed by a hash of their fields. Looked up only, so its order does not
  // matter.
  std::unordered_map<std::uint64_t, Sent> sent_;
  std::deque<Term> committed_;  // The terms of the committed entries after begin_.
  Index begin_ = {};            // The log base of the first node that started.
  // The highest term in which any node has campaigned or first started.
  Term newest_term_ = {};
  // The newest entry that the leader of each term has committed.
  std::map<Term, LogId> committed_by_;
  // The content of each configuration entry. Empty if the trace does not include it.
  std::map<LogId, std::shared_ptr<const TraceConf>> confs_;
  std::shared_ptr<const TraceConf> first_conf_ = {};  // The first node's configuration at begin_.
  std::optional<std::string> rejected_;               // The first violation, if any.
};

}  // namespace rutile::sim
