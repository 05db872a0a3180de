// The event dispatch of TraceChecker, its rules for elections and restarts, and the state check
// that applies to every event.

#include "sim/trace/trace_group.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

namespace rutile::sim {
namespace {

std::string DescribeEvent(const TraceEvent& event) {
  return "node " + ToString(event.node) + " " + std::string(ToString(event.name));
}

}  // namespace

std::optional<Term> TraceChecker::Group::Log::TermAt(Index index) const {
  if (index == base.index) return base.term;
  if (index < base.index || index > last()) return std::nullopt;
  return terms[index.DistanceFrom(base.index) - 1];
}

const Term* TraceChecker::Group::CommittedAt(Index index) const {
  if (index <= begin_ || index.DistanceFrom(begin_) > committed_.size()) return nullptr;
  return &committed_[index.DistanceFrom(begin_) - 1];
}

bool TraceChecker::Group::IsCommitted(LogId id) const {
  const Term* term = CommittedAt(id.index);
  return id.index <= begin_ || (term != nullptr && *term == id.term);
}

std::optional<std::string> TraceChecker::Group::Check(const TraceEvent& event) {
  if (rejected_) return std::nullopt;
  Violation violation;
  const auto found = nodes_.find(event.node);
  if (event.name == TraceName::kInitState) {
    violation = Init(event);
  } else if (found == nodes_.end()) {
    violation = "the node has not started: expected InitState";
  } else {
    Node& node = found->second;
    // Starting a pre-vote has no event. A candidate that starts one has abandoned its election.
    if (event.role == TraceRole::kPreCandidate && node.role == TraceRole::kCandidate) {
      node.role = TraceRole::kFollower;
    }
    const bool changes_role = IsRoleChange(event.name);
    violation = changes_role ? ChangeRole(node, event) : ApplyPendingMessage(node, event);
    if (!violation && !changes_role && event.name != TraceName::kApplyConfChange) {
      violation = CheckConf(node);
    }
    if (!violation && !changes_role) {
      switch (event.name) {
        case TraceName::kReplicate: violation = Replicate(node, event); break;
        case TraceName::kChangeConf: violation = ChangeConf(node, event); break;
        case TraceName::kCommit: violation = Commit(node, event); break;
        case TraceName::kReady: violation = Ready(node, event); break;
        case TraceName::kApplyConfChange: violation = ApplyConf(node, event); break;
        default: {
          const bool sends = ToString(event.name).starts_with("Send");
          violation = sends ? Send(node, event) : Receive(node, event);
        }
      }
    }
  }
  if (!violation) return std::nullopt;
  rejected_ = DescribeEvent(event) + ": " + *violation;
  return rejected_;
}

std::optional<std::string> TraceChecker::Group::CheckState(const Node& node,
                                                           const TraceEvent& event) {
  if (event.term < node.term) {
    return "the term goes back from " + ToString(node.term) + " to " + ToString(event.term);
  }
  if (event.term != node.term) {
    return "the term is " + ToString(event.term) + " and must be " + ToString(node.term) +
           ": no election and no message has changed it";
  }
  if (event.vote != node.vote) {
    return "the vote is for " + ToString(event.vote) + " and must be for " + ToString(node.vote);
  }
  if (event.log != node.log.last()) {
    return "the log ends at " + ToString(event.log) + " and must end at " +
           ToString(node.log.last());
  }
  if (event.commit < node.commit) {
    return "the commit index goes back from " + ToString(node.commit) + " to " +
           ToString(event.commit);
  }
  if (event.commit != node.commit) {
    return "the commit index is " + ToString(event.commit) + " and must be " +
           ToString(node.commit);
  }
  const auto visible = [](TraceRole role) {
    return role == TraceRole::kPreCandidate ? TraceRole::kFollower : role;
  };
  if (visible(event.role) != visible(node.role)) {
    return "the role is " + std::string(ToString(event.role)) + " and must be " +
           std::string(ToString(node.role));
  }
  if (event.conf != node.conf && *event.conf != *node.conf) {
    return std::string("the configuration has changed without ApplyConfChange");
  }
  return std::nullopt;
}

std::optional<std::string> TraceChecker::Group::Init(const TraceEvent& event) {
  const auto known = nodes_.find(event.node);
  Node* before = known == nodes_.end() ? nullptr : &known->second;
  Log log;
  if (event.found) {
    log.base = event.found->base;
    const std::vector<TraceRun>& runs = event.found->runs;
    for (std::size_t i = 0; i < runs.size(); ++i) {
      const Index end = i + 1 < runs.size() ? runs[i + 1].start : event.log.Next();
      if (runs[i].start != log.last().Next() || end <= runs[i].start) {
        return std::string("prop.log.terms are not in order, or do not begin after the base");
      }
      log.terms.insert(log.terms.end(), end.DistanceFrom(runs[i].start), runs[i].term);
    }
  } else if (before != nullptr) {
    log = before->log;  // The trace omits disk state, so assume that everything was durable.
  }
  if (before != nullptr && MayRestartEmpty(event, *before)) {
    std::erase_if(votes_, [&](const auto& vote) { return vote.first.first == event.node; });
    before = nullptr;
  }
  if (log.last() != event.log)
    return std::string("prop.log does not end at the index in event.log");
  if (event.role != TraceRole::kFollower) return std::string("a node must start as a follower");
  if (nodes_.empty()) {
    begin_ = log.base.index;
    first_conf_ = event.conf;
  }
  if (auto error = CheckRecoveredState(event, before, log)) return error;
  if (event.commit > log.last() || event.commit.value() > begin_.value() + committed_.size()) {
    return "starts with commit index " + ToString(event.commit) + ", which was never reached";
  }
  newest_term_ = std::max(newest_term_, before == nullptr ? event.term : newest_term_);
  if (event.term > newest_term_) return std::string("starts in a term that no node has reached");
  Node found{
      .term = event.term,
      .vote = event.vote,
      .commit = event.commit,
      .log = std::move(log),
      .conf = event.conf,
      // A node that has discarded all its state knows no more than a newly added one.
      .first_conf = before == nullptr || event.log.IsZero() ? event.conf : before->first_conf,
      .durable = event.durable};
  if (auto error = CheckConf(found)) return error;
  nodes_[event.node] = std::move(found);
  return std::nullopt;
}

// Returns whether the node may have forgotten its votes. That is allowed for a node that was
// created for a peer that never became a member and was then destroyed: its log was always empty,
// and no configuration counts its votes.
bool TraceChecker::Group::MayRestartEmpty(const TraceEvent& event, const Node& before) const {
  const bool is_empty = before.log.last().IsZero() && event.log.IsZero() && event.term.IsZero() &&
                        event.vote.IsZero();
  if (!is_empty || confs_.empty() || first_conf_ == nullptr) return false;
  const auto votes = [&](const TraceConf& conf) {
    return std::count(conf.voters.begin(), conf.voters.end(), event.node) +
               std::count(conf.outgoing.begin(), conf.outgoing.end(), event.node) >
           0;
  };
  return !votes(*first_conf_) && std::none_of(confs_.begin(), confs_.end(), [&](const auto& item) {
    return item.second != nullptr && votes(*item.second);
  });
}

// Checks that a starting node has everything that was durable, and no entry that was never written.
std::optional<std::string> TraceChecker::Group::CheckRecoveredState(const TraceEvent& event,
                                                                    const Node* before,
                                                                    const Log& log) const {
  LogId last = log.base;
  for (const Term term : log.terms) {
    const LogId id{term, last.index.Next()};
    const auto entry = predecessors_.find(id);
    if (entry == predecessors_.end() || entry->second != last) {
      return "starts with entry " + ToString(id) + " after " + ToString(last) +
             ", which no leader has written there";
    }
    last = id;
  }
  if (before == nullptr) return std::nullopt;
  TraceDurable promised =
      before->durable.value_or(TraceDurable{before->term, before->vote, before->log.last()});
  // A founding peer or the child of a split begins after entry 1 of term 1, which only its engine
  // records. Until its first log write is durable, it has sent no vote and no acknowledgment, so it
  // may vanish with its engine or its split, whatever it has appended in memory.
  const bool was_never_written = promised.term <= Term(1) && promised.vote.IsZero() &&
                                 promised.log <= std::min(Index(1), before->log.base.index);
  if (was_never_written && event.term.IsZero() && log.last().IsZero()) return std::nullopt;
  if (event.term < promised.term) {
    return "starts in term " + ToString(event.term) + ", but its durable term was " +
           ToString(promised.term);
  }
  if (event.term == promised.term && !promised.vote.IsZero() && event.vote != promised.vote) {
    return "has forgotten its vote for " + ToString(promised.vote);
  }
  // If the state machine was ahead of the log, it replaces the entries that it has applied.
  if (log.terms.empty() && !log.base.index.IsZero() && IsCommitted(log.base)) return std::nullopt;
  const Index from = std::max(log.base.index, before->log.base.index);
  if (event.durable && event.durable->impaired && log.last() < promised.log) {
    // The node knows that it has lost entries. The loop below checks the remaining ones.
    const LogId until{before->log.TermAt(promised.log).value_or(Term()), promised.log};
    if (*event.durable->impaired < until) {
      return "is impaired until " + ToString(*event.durable->impaired) + " only, durable was " +
             ToString(until);
    }
    promised.log = log.last();
  }
  for (Index i = from.Next(); i <= promised.log; i = i.Next()) {
    if (log.TermAt(i) == before->log.TermAt(i)) continue;
    // The last message before the crash may have replaced this entry and all later ones, and that
    // write may have reached the disk. A later leader's entry at this index may have an older term
    // than the one it replaced.
    if (log.TermAt(i).has_value() && before->log.TermAt(i) < event.term) return std::nullopt;
    return "entry " + ToString(i) + " was durable and is not there";
  }
  return std::nullopt;
}

std::optional<std::string> TraceChecker::Group::ChangeRole(Node& node, const TraceEvent& event) {
  // Becoming a follower is often the first effect of a message, before its other effects.
  const bool first = event.name == TraceName::kBecomeFollower && event.log == node.log.last() &&
                     event.commit == node.commit &&
                     (event.vote == node.vote || event.term > node.term);
  if (!first) {
    if (auto error = ApplyPendingMessage(node, event)) return error;
  }
  // Exclude term, vote and role from this check. The methods called below check them.
  const Term term = std::exchange(node.term, event.term);
  const PeerId vote = std::exchange(node.vote, event.vote);
  const TraceRole role = std::exchange(node.role, event.role);
  auto differs = CheckState(node, event);
  node.term = term;
  node.vote = vote;
  node.role = role;
  if (differs) return differs;
  switch (event.name) {
    case TraceName::kBecomeFollower: return BecomeFollower(node, event);
    case TraceName::kBecomeCandidate: return BecomeCandidate(node, event);
    default: return BecomeLeader(node, event);
  }
}

std::optional<std::string> TraceChecker::Group::BecomeFollower(Node& node,
                                                               const TraceEvent& event) {
  if (event.role != TraceRole::kFollower) return std::string("the role must be StateFollower");
  if (event.term < node.term) {
    return "the term goes back from " + ToString(node.term) + " to " + ToString(event.term);
  }
  if (event.term > newest_term_) {
    return "no node has campaigned in term " + ToString(event.term) + " yet";
  }
  if (event.term > node.term && !event.vote.IsZero()) {
    return std::string("has a vote in a term that it has only just entered");
  }
  if (event.term == node.term && event.vote != node.vote) {
    return "the vote changes from " + ToString(node.vote) + " to " + ToString(event.vote) +
           " within a term";
  }
  node.term = event.term;
  node.vote = event.vote;
  node.role = TraceRole::kFollower;
  node.votes.clear();
  node.matches.clear();
  return std::nullopt;
}

std::optional<std::string> TraceChecker::Group::BecomeCandidate(Node& node,
                                                                const TraceEvent& event) {
  if (event.role != TraceRole::kCandidate) return std::string("the role must be StateCandidate");
  if (node.role == TraceRole::kLeader) return std::string("a leader does not campaign");
  if (event.term != node.term.Next()) {
    return "campaigns in term " + ToString(event.term) + ", the next one is " +
           ToString(node.term.Next());
  }
  if (event.vote != event.node) return std::string("a candidate votes for itself");
  node.term = event.term;
  node.vote = event.vote;
  node.role = TraceRole::kCandidate;
  node.votes.clear();
  newest_term_ = std::max(newest_term_, node.term);
  return std::nullopt;
}

bool TraceChecker::Group::IsQuorum(const TraceConf& conf, const std::set<PeerId>& nodes) const {
  for (const raft::PeerIds* voters : {&conf.voters, &conf.outgoing}) {
    const auto have = std::count_if(voters->begin(), voters->end(),
                                    [&](PeerId voter) { return nodes.contains(voter); });
    const bool is_second = voters == &conf.outgoing;
    if (voters->empty() && is_second) continue;
    if (static_cast<std::size_t>(have) * 2 <= voters->size()) return false;
  }
  return true;
}

std::optional<std::string> TraceChecker::Group::BecomeLeader(Node& node, const TraceEvent& event) {
  if (event.role != TraceRole::kLeader) return std::string("the role must be StateLeader");
  if (node.role != TraceRole::kCandidate) return std::string("only a candidate becomes leader");
  if (event.term != node.term || event.vote != node.vote) {
    return std::string("term and vote do not change when an election is won");
  }
  const auto [leader, is_new] = leaders_.try_emplace(node.term, event.node);
  if (!is_new && leader->second != event.node) {
    return "node " + ToString(leader->second) + " leads term " + ToString(node.term) + " already";
  }
  if (!IsQuorum(*node.conf, node.votes)) {
    return fmt::format("has {} votes, which is not a quorum", node.votes.size());
  }
  LogId newest;
  for (const auto& [term, id] : committed_by_) {
    if (term < node.term) newest = std::max(newest, id);
  }
  if (newest.index > node.log.base.index && !node.log.Contains(newest)) {
    return "lacks the committed entry " + ToString(newest);
  }
  node.role = TraceRole::kLeader;
  node.matches.clear();
  return std::nullopt;
}

TraceChecker::TraceChecker() = default;
TraceChecker::~TraceChecker() = default;

std::optional<std::string> TraceChecker::Check(const TraceEvent& event) {
  std::unique_ptr<Group>& group = groups_[event.group];
  if (group == nullptr) group = std::make_unique<Group>();
  auto rejected = group->Check(event);
  if (!rejected) ++events_;
  return rejected;
}

Result<std::uint64_t> CheckTrace(std::string_view text, const std::string& file) {
  TraceChecker checker;
  std::uint64_t line = 0;
  while (!text.empty()) {
    const std::size_t end = std::min(text.find('\n'), text.size());
    const std::string_view one = text.substr(0, end);
    text.remove_prefix(std::min(end + 1, text.size()));
    ++line;
    if (one.find_first_not_of(" \t\r") == std::string_view::npos) continue;
    const auto where = [&] { return fmt::format("{}:{}: ", file, line); };
    const auto event = ParseTraceEvent(one);
    if (!event.ok())
      return Status(event.status().code(), where() + std::string(event.status().message()));
    if (!event.value()) continue;
    if (const auto error = checker.Check(*event.value())) {
      return Status(Code::kInvalidArgument, where() + *error);
    }
  }
  return checker.events();
}

}  // namespace rutile::sim
