// The rules of TraceChecker for sending and receiving messages, and for their effects on logs.

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "sim/trace/trace_group.h"

namespace rutile::sim {
namespace {

// Hashes all fields of a message. Messages with equal fields are interchangeable.
std::uint64_t KeyOf(const TraceMessage& m) {
  std::uint64_t key = 0xCBF29CE484222325u;
  for (const std::uint64_t value :
       {static_cast<std::uint64_t>(m.type), m.term.value(), m.from.value(), m.to.value(), m.entries,
        m.log_term.value(), m.index.value(), m.commit.value(), std::uint64_t{m.reject},
        m.reject_hint.value()}) {
    key = (key ^ value) * 0x9E3779B97F4A7C15u;
    key ^= key >> 29;
  }
  return key;
}

}  // namespace

std::optional<std::string> TraceChecker::Group::Replicate(Node& node, const TraceEvent& event) {
  if (auto violation = CheckState(node, event)) return violation;
  if (node.role != TraceRole::kLeader) return std::string("only a leader may append new entries");
  const LogId before = node.log.LastId();
  const LogId id{node.term, before.index.Next()};
  const auto [known, is_new] = predecessors_.try_emplace(id, before);
  if (!is_new) return "entry " + ToString(id) + " was written before";
  node.log.terms.push_back(node.term);
  return std::nullopt;
}

std::optional<std::string> TraceChecker::Group::Commit(Node& node, const TraceEvent& event) {
  const Index before = node.commit;
  node.commit = std::max(before, event.commit);
  auto differs = CheckState(node, event);
  node.commit = before;
  if (differs) return differs;
  if (node.role != TraceRole::kLeader) return std::string("only a leader commits by counting");
  if (event.commit == before) return std::nullopt;
  const std::optional<Term> term = node.log.TermAt(event.commit);
  if (!term) return "commits " + ToString(event.commit) + ", beyond the end of its log";
  if (*term != node.term) {
    return "commits entry " + ToString(event.commit) + " of the older term " + ToString(*term) +
           " by counting";
  }
  std::set<PeerId> acknowledged;
  for (const auto& [peer, match] : node.matches) {
    if (match >= event.commit) acknowledged.insert(peer);
  }
  if (!IsQuorum(*node.conf, acknowledged)) {
    return fmt::format("commits {}, which {} have acknowledged: no quorum", ToString(event.commit),
                       acknowledged.size());
  }
  for (Index i = before.Next(); i <= event.commit; i = i.Next()) {
    const Term at = node.log.TermAt(i).value_or(Term());
    const Term* known = CommittedAt(i);
    if (known == nullptr && i > begin_) {
      committed_.push_back(at);
    } else if (known != nullptr && *known != at) {
      return "commits " + ToString(LogId{at, i}) + ", but the committed entry is " +
             ToString(LogId{*known, i});
    }
  }
  LogId& newest = committed_by_[node.term];
  newest = std::max(newest, LogId{*term, event.commit});
  node.commit = event.commit;
  return std::nullopt;
}

std::optional<std::string> TraceChecker::Group::Ready(Node& node, const TraceEvent& event) {
  if (auto violation = CheckState(node, event)) return violation;
  if (!event.durable) {
    if (node.durable) return std::string("prop.durable is missing: InitState had it");
    return std::nullopt;
  }
  const TraceDurable& now = *event.durable;
  if (now.term > node.term) return std::string("the durable term is above the node's term");
  if (now.log > node.log.last())
    return std::string("the durable index is beyond the end of the log");
  if (now.term == node.term && !now.vote.IsZero() && now.vote != node.vote) {
    return "a vote for " + ToString(now.vote) + " is durable, the node's is for " +
           ToString(node.vote);
  }
  if (node.durable && now.term < node.durable->term) {
    return std::string("the durable term goes back");
  }
  if (node.durable && now.term == node.durable->term && !node.durable->vote.IsZero() &&
      now.vote != node.durable->vote) {
    return std::string("the durable vote changes within a term");
  }
  node.durable = now;
  return std::nullopt;
}

std::optional<std::string> TraceChecker::Group::CheckTermDurable(const Node& node, Term term) {
  if (!node.durable || node.durable->term >= term) return std::nullopt;
  return "sends in term " + ToString(term) + ", but its durable term is " +
         ToString(node.durable->term);
}

std::optional<std::string> TraceChecker::Group::Send(Node& node, const TraceEvent& event) {
  if (auto violation = CheckState(node, event)) return violation;
  const TraceMessage& message = *event.message;
  if (message.from != event.node)
    return std::string("sends a message with another node as its sender");
  if (message.term != node.term) {
    return "sends in term " + ToString(message.term) + ", but is in term " + ToString(node.term);
  }
  if (auto violation = CheckTermDurable(node, message.term)) return violation;
  Violation violation;
  switch (message.type) {
    case TraceMessageType::kMsgApp: violation = SendAppend(node, message); break;
    case TraceMessageType::kMsgHeartbeat: violation = SendHeartbeat(node, message); break;
    case TraceMessageType::kMsgAppResp: violation = SendAck(node, message); break;
    case TraceMessageType::kMsgVote: violation = SendVoteRequest(node, message); break;
    case TraceMessageType::kMsgVoteResp: violation = SendVote(node, message); break;
    case TraceMessageType::kMsgHeartbeatResp:
    case TraceMessageType::kMsgSnap: break;  // A snapshot is checked when it is received.
  }
  if (violation) return violation;
  Sent& sent = sent_[KeyOf(message)];
  if (message.type == TraceMessageType::kMsgApp && sent.terms.empty()) {
    for (std::uint64_t i = 1; i <= message.entries; ++i) {
      sent.terms.push_back(node.log.TermAt(Index(message.index.value() + i)).value_or(Term()));
    }
  }
  sent.message = message;
  return std::nullopt;
}

// The sender must have won the term, but need not be the leader any more. It may have stepped down
// in the same step in which it sent the message.
std::optional<std::string> TraceChecker::Group::SendAppend(Node& node,
                                                           const TraceMessage& message) {
  const auto leader = leaders_.find(message.term);
  if (leader == leaders_.end() || leader->second != message.from) {
    return "sends entries in term " + ToString(message.term) + ", which it does not lead";
  }
  if (!node.log.Contains({message.log_term, message.index})) {
    return "sends entries after " + ToString(LogId{message.log_term, message.index}) +
           ", which is not in its log";
  }
  if (message.entries > node.log.last().DistanceFrom(message.index)) {
    return std::string("sends more entries than it has");
  }
  if (message.commit > node.commit) {
    return "announces commit index " + ToString(message.commit) + ", its own is " +
           ToString(node.commit);
  }
  return std::nullopt;
}

std::optional<std::string> TraceChecker::Group::SendHeartbeat(const Node& node,
                                                              const TraceMessage& message) const {
  const auto leader = leaders_.find(message.term);
  if (leader == leaders_.end() || leader->second != message.from) {
    return "sends a heartbeat in term " + ToString(message.term) + ", which it does not lead";
  }
  if (message.commit > node.commit) {
    return "announces commit index " + ToString(message.commit) + ", its own is " +
           ToString(node.commit);
  }
  if (node.role != TraceRole::kLeader) return std::nullopt;  // It has discarded its match indexes.
  const auto match = node.matches.find(message.to);
  const Index known = match == node.matches.end() ? Index() : match->second;
  // The entry at which all logs start is committed, and every node has it.
  if (message.commit > std::max(known, begin_)) {
    return "sends node " + ToString(message.to) + " commit index " + ToString(message.commit) +
           ", but that node's match index is only " + ToString(known);
  }
  return std::nullopt;
}

std::optional<std::string> TraceChecker::Group::SendAck(const Node& node,
                                                        const TraceMessage& message) const {
  if (message.reject) return std::nullopt;
  if (message.index > node.log.last()) {
    return "acknowledges " + ToString(message.index) + ", its log ends at " +
           ToString(node.log.last());
  }
  if (node.durable && message.index > node.durable->log) {
    return "acknowledges " + ToString(message.index) + ", durable is " +
           ToString(node.durable->log);
  }
  const auto leader = leaders_.find(message.term);
  if (leader == leaders_.end() || leader->second != message.to) return std::nullopt;
  const Node& other = nodes_.at(message.to);
  const Log& log = other.log;
  // Once it has stepped down or restarted, what it had sent may be gone from its own log.
  if (other.term != message.term || other.role != TraceRole::kLeader ||
      message.index < log.base.index || message.index < node.log.base.index) {
    return std::nullopt;
  }
  if (log.TermAt(message.index) != node.log.TermAt(message.index)) {
    return "acknowledges " + ToString(message.index) + ", where its log differs from the leader's";
  }
  return std::nullopt;
}

std::optional<std::string> TraceChecker::Group::SendVoteRequest(const Node& node,
                                                                const TraceMessage& message) const {
  if (node.vote != message.from) return std::string("requests votes, but has not voted for itself");
  if (node.durable && node.durable->impaired) return std::string("requests votes while impaired");
  if (node.durable && (node.durable->term != message.term || node.durable->vote != message.from)) {
    return std::string("requests votes before its own vote is durable");
  }
  // A request that was queued while the node was a candidate may leave later.
  if (node.role != TraceRole::kCandidate) return std::nullopt;
  if (LogId{message.log_term, message.index} != node.log.LastId()) {
    return "says that its log ends at " + ToString(LogId{message.log_term, message.index}) +
           ", it ends at " + ToString(node.log.LastId());
  }
  return std::nullopt;
}

std::optional<std::string> TraceChecker::Group::SendVote(const Node& node,
                                                         const TraceMessage& message) {
  if (message.reject) return std::nullopt;
  if (node.vote != message.to) {
    return "votes for " + ToString(message.to) + ", its vote is for " + ToString(node.vote);
  }
  if (node.durable && (node.durable->term != message.term || node.durable->vote != message.to)) {
    return std::string("votes before the vote is durable");
  }
  const auto [vote, is_new] = votes_.try_emplace({message.from, message.term}, message.to);
  if (vote->second != message.to) {
    return "votes for " + ToString(message.to) + " and has voted for " + ToString(vote->second) +
           " in term " + ToString(message.term);
  }
  return std::nullopt;
}

std::optional<std::string> TraceChecker::Group::Receive(Node& node, const TraceEvent& event) {
  if (auto violation = CheckState(node, event)) return violation;
  const TraceMessage& message = *event.message;
  if (message.to != event.node) return std::string("receives what was sent to another node");
  if (message.type == TraceMessageType::kMsgSnap) {
    if (!event.snapshot) return std::string("prop.snapshot is missing");
    if (!IsCommitted(*event.snapshot)) {
      return "a snapshot of " + ToString(*event.snapshot) + ", which is not committed";
    }
    // A snapshot whose term is above the term of its message is ignored.
    if (event.snapshot->term > message.term) return std::nullopt;
    node.pending = Sent{.message = message};
    node.snapshot = event.snapshot;
    return std::nullopt;
  }
  const auto sent = sent_.find(KeyOf(message));
  if (sent == sent_.end()) {
    return "receives a " + std::string(ToString(message.type)) + " that was never sent";
  }
  const bool current = message.term == node.term;
  switch (message.type) {
    case TraceMessageType::kMsgVoteResp:
      if (current && node.role == TraceRole::kCandidate && !message.reject) {
        node.votes.insert(message.from);
      }
      return std::nullopt;
    case TraceMessageType::kMsgAppResp:
      if (current && node.role == TraceRole::kLeader && !message.reject) {
        Index& match = node.matches[message.from];
        match = std::max(match, message.index);
      }
      return std::nullopt;
    case TraceMessageType::kMsgHeartbeatResp: return std::nullopt;
    default: node.pending = sent->second; return std::nullopt;
  }
}

std::optional<std::string> TraceChecker::Group::ApplyPendingMessage(Node& node,
                                                                    const TraceEvent& shown) {
  if (!node.pending) return std::nullopt;
  const Sent received = *std::exchange(node.pending, std::nullopt);
  const TraceMessage& message = received.message;
  if (message.type == TraceMessageType::kMsgSnap) {
    return ApplySnapshot(node, *std::exchange(node.snapshot, std::nullopt));
  }
  if (message.type == TraceMessageType::kMsgVote) return ApplyVoteRequest(node, message, shown);
  if (message.term < node.term) return std::nullopt;
  if (message.term > node.term) {
    return "has received a " + std::string(ToString(message.type)) + " of term " +
           ToString(message.term) + " and is still in " + ToString(node.term);
  }
  if (message.type == TraceMessageType::kMsgApp) return ApplyAppend(node, received);
  return FollowCommit(node, std::min(message.commit, node.log.last()));
}

std::optional<std::string> TraceChecker::Group::ApplyAppend(Node& node, const Sent& received) {
  const TraceMessage& message = received.message;
  if (node.role == TraceRole::kLeader) return std::string("two nodes lead the same term");
  Log& log = node.log;
  // Everything up to the base of a log is committed, and therefore matches the leader's log.
  if (message.index >= log.base.index && !log.Contains({message.log_term, message.index})) {
    return std::nullopt;  // The append is rejected, and nothing changes.
  }
  LogId before{message.log_term, message.index};
  for (const Term term : received.terms) {
    const LogId id{term, before.index.Next()};
    before = id;
    if (id.index <= log.base.index || log.Contains(id)) continue;
    if (id.index <= node.commit) {
      return "entry " + ToString(id) + " replaces a committed entry";
    }
    if (id.index <= log.last()) {
      log.TruncateAfter(id.index.Prev());
      if (node.durable) node.durable->log = std::min(node.durable->log, log.last());
    }
    log.terms.push_back(term);
  }
  return FollowCommit(node, std::min(message.commit, before.index));
}

std::optional<std::string> TraceChecker::Group::ApplySnapshot(Node& node, LogId snapshot) {
  if (node.role == TraceRole::kLeader || node.role == TraceRole::kCandidate ||
      snapshot.index <= node.commit) {
    return std::nullopt;
  }
  if (!node.log.Contains(snapshot)) {
    node.log.base = snapshot;
    node.log.terms.clear();
    // The log reset is not durable yet.
    if (node.durable) node.durable->log = std::min(node.durable->log, snapshot.index);
  }
  node.commit = snapshot.index;
  return std::nullopt;
}

std::optional<std::string> TraceChecker::Group::ApplyVoteRequest(Node& node,
                                                                 const TraceMessage& message,
                                                                 const TraceEvent& shown) {
  const bool granted = message.term == node.term && shown.term == node.term && node.vote.IsZero() &&
                       shown.vote == message.from;
  if (!granted) return std::nullopt;  // Rejected, or ignored because the node has a leader.
  const LogId last{message.log_term, message.index};
  LogId own = node.log.LastId();
  if (node.durable && node.durable->impaired) own = std::max(own, *node.durable->impaired);
  if (last < own) {
    return "votes for a candidate whose log ends at " + ToString(last) + ", its own at " +
           ToString(own);
  }
  node.vote = message.from;
  return std::nullopt;
}

std::optional<std::string> TraceChecker::Group::FollowCommit(Node& node, Index commit) {
  for (Index i = node.commit.Next(); i <= commit; i = i.Next()) {
    const std::optional<Term> term = node.log.TermAt(i);
    const Term* known = CommittedAt(i);
    if (known == nullptr && i > begin_) {
      return "advances its commit index to " + ToString(i) + ", which no leader has committed";
    }
    if (known != nullptr && term && *known != *term) {
      return "considers " + ToString(LogId{*term, i}) + " committed, but the committed entry is " +
             ToString(LogId{*known, i});
    }
  }
  node.commit = std::max(node.commit, commit);
  return std::nullopt;
}

}  // namespace rutile::sim
