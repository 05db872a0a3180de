// The membership rules of TraceChecker. They follow chapter 4 of the Raft thesis: a configuration
// takes effect as soon as it is appended.

#include <algorithm>
#include <iterator>

#include "sim/trace/trace_group.h"

namespace rutile::sim {
namespace {

std::string FormatConf(const TraceConf& conf) {
  std::string text;
  for (const auto* voters : {&conf.voters, &conf.outgoing}) {
    if (voters->empty() && voters == &conf.outgoing) continue;
    text += text.empty() ? "(" : "&&(";
    for (std::size_t i = 0; i < voters->size(); ++i) {
      text += (i == 0 ? "" : " ") + ToString((*voters)[i]);
    }
    text += ")";
  }
  return text;
}

// Returns whether every majority of `before` intersects every majority of `after`. The thesis
// allows adding or removing one voter, entering a joint configuration, and leaving it.
bool IsSafeTransition(const TraceConf& before, const TraceConf& after) {
  if (after.voters.empty()) return false;
  if (!before.outgoing.empty()) return after.outgoing.empty() && after.voters == before.voters;
  if (!after.outgoing.empty()) return after.outgoing == before.voters;
  raft::PeerIds changed;
  std::set_symmetric_difference(before.voters.begin(), before.voters.end(), after.voters.begin(),
                                after.voters.end(), std::back_inserter(changed));
  return changed.size() <= 1;
}

}  // namespace

const std::pair<const LogId, std::shared_ptr<const TraceConf>>* TraceChecker::Group::NewestConf(
    const Log& log) const {
  const std::pair<const LogId, std::shared_ptr<const TraceConf>>* newest = nullptr;
  for (const auto& item : confs_) {
    if (item.first.index <= log.base.index || !log.Contains(item.first)) continue;
    if (newest == nullptr || newest->first.index < item.first.index) newest = &item;
  }
  return newest;
}

// Returns the configuration that the node must use. If its log has none, that is the newest
// committed one up to the log's base, because everything up to the base is committed.
std::shared_ptr<const TraceConf> TraceChecker::Group::ExpectedConf(const Node& node) const {
  if (const auto* newest = NewestConf(node.log)) return newest->second;
  // A node that is added later starts with an empty log, and does not know the initial
  // configuration.
  const bool has_initial_conf = node.log.base.index >= begin_;
  std::shared_ptr<const TraceConf> expected = has_initial_conf ? first_conf_ : node.first_conf;
  Index at;
  for (const auto& [id, conf] : confs_) {
    if (id.index > node.log.base.index || id.index < at || !IsCommitted(id)) continue;
    at = id.index;
    expected = conf;
  }
  return expected;
}

std::optional<std::string> TraceChecker::Group::CheckConf(const Node& node) const {
  if (confs_.empty()) return std::nullopt;
  const std::shared_ptr<const TraceConf> expected = ExpectedConf(node);
  if (*expected == *node.conf) return std::nullopt;
  // A child region that has lost its split learns the initial configuration from another member,
  // which may report a later one. That is safe if it is committed: a quorum of it has an entry that
  // this log lacks, so the node cannot be elected.
  const auto is_committed_and_used = [&](const auto& one) {
    return IsCommitted(one.first) && *one.second == *node.conf;
  };
  if (node.log.base.index == begin_ && NewestConf(node.log) == nullptr &&
      std::ranges::any_of(confs_, is_committed_and_used)) {
    return std::nullopt;
  }
  return "uses configuration " + FormatConf(*node.conf) + ", but the newest in its log is " +
         FormatConf(*expected);
}

std::optional<std::string> TraceChecker::Group::ChangeConf(Node& node, const TraceEvent& event) {
  if (event.new_conf == nullptr) return Replicate(node, event);
  // Without this rule, two leaders could each change the same configuration and commit with
  // disjoint quorums.
  if (node.log.TermAt(node.commit) != std::optional(node.term)) {
    return std::string("changes the configuration before an entry of its term is committed");
  }
  const auto* newest = NewestConf(node.log);
  if (newest != nullptr && newest->first.index > node.commit) {
    return "changes the configuration while the one of " + ToString(newest->first) +
           " is not committed";
  }
  if (!IsSafeTransition(*node.conf, *event.new_conf)) {
    return "changes the configuration from " + FormatConf(*node.conf) + " to " +
           FormatConf(*event.new_conf);
  }
  if (auto violation = Replicate(node, event)) return violation;
  confs_[node.log.LastId()] = event.new_conf;
  return std::nullopt;
}

std::optional<std::string> TraceChecker::Group::ApplyConf(Node& node, const TraceEvent& event) {
  node.conf = event.new_conf;
  if (auto violation = CheckState(node, event)) return violation;
  return CheckConf(node);
}

}  // namespace rutile::sim
