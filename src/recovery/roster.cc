#include "recovery/roster.h"

#include <algorithm>

namespace rutile::recovery {

bool IsPredecessor(const std::string& node, const std::vector<std::string>& names) {
  return std::ranges::any_of(
      names, [&](const std::string& name) { return node.starts_with(name + ".replaced-"); });
}

std::string JoinNames(const std::vector<std::string>& names) {
  std::string all;
  for (const std::string& name : names) all += (all.empty() ? "" : ", ") + name;
  return all;
}

void Roster::Learn(const NodeSurvey& survey) {
  lost_.insert(survey.fenced.begin(), survey.fenced.end());
  for (const NodeRecord& node : survey.nodes) {
    if (node.is_removed) removed_.insert(node.store);
    if (node.store == survey.store) {
      nodes_[node.store] = node;
    } else {
      nodes_.try_emplace(node.store, node);
    }
  }
}

std::vector<NodeRecord> Roster::Members() const {
  std::vector<NodeRecord> members;
  for (const auto& [store, node] : nodes_) {
    if (IsMember(store)) members.push_back(node);
  }
  return members;
}

std::string Roster::NameOf(StoreId store) const {
  const auto found = nodes_.find(store);
  return found == nodes_.end() ? "store " + ToString(store) : found->second.name;
}

Status Roster::Resolve(const std::vector<std::string>& names,
                       const std::vector<NodeSurvey>& answers, Duration waited) {
  const auto is_name_of = [this](const std::string& name, bool must_be_lost) {
    return std::ranges::any_of(nodes_, [&](const auto& node) {
      return node.second.name == name && (!must_be_lost || lost_.contains(node.first));
    });
  };
  std::vector<std::string> unknown, alive, silent;
  for (const std::string& name : names) {
    if (!is_name_of(name, /*must_be_lost=*/false)) unknown.push_back(name);
  }
  if (!unknown.empty()) {
    return Status(Code::kNotFound,
                  "there is no node " + JoinNames(unknown) + "; `rutile node list` shows all");
  }
  std::set<StoreId> named;
  for (const NodeRecord& node : Members()) {
    const bool is_named = std::ranges::find(names, node.name) != names.end();
    if (std::ranges::find(answers, node.store, &NodeSurvey::store) != answers.end()) {
      if (is_named) alive.push_back(node.name);
    } else if (is_named || IsPredecessor(node.name, names)) {
      named.insert(node.store);
    } else {
      silent.push_back(node.name);
    }
  }
  // A node is registered a moment before it answers. One that has just taken over a lost node's
  // name must not be mistaken for that node.
  const auto is_successor = [&](StoreId store) {
    return is_name_of(NameOf(store), /*must_be_lost=*/true);
  };
  const bool may_wait = waited < kMaxWait;
  if (may_wait && std::ranges::any_of(named, is_successor)) {
    return Status(Code::kUnavailable, "a node may be starting");
  }
  // An empty node may take over a lost node's name while the recovery is interrupted. The same
  // command must still be able to finish it.
  const bool is_resumed = std::ranges::any_of(answers, &NodeSurvey::is_recovering);
  if (is_resumed && named.empty()) {
    std::erase_if(alive, [&](const auto& name) { return is_name_of(name, /*must_be_lost=*/true); });
  }
  if (!alive.empty()) {
    return Status(Code::kFailedPrecondition,
                  "node " + JoinNames(alive) + " answers and is not lost; stop it for good first");
  }
  if (!silent.empty()) {
    return Status(is_resumed && may_wait ? Code::kUnavailable : Code::kFailedPrecondition,
                  "node " + JoinNames(silent) +
                      " does not answer either: start it, since it may have what others lack, or "
                      "name it as lost");
  }
  if (const Status heard = CheckSilent(named, answers); !heard.ok()) {
    return may_wait ? heard : Status(Code::kFailedPrecondition, heard.message());
  }
  lost_.insert(named.begin(), named.end());
  return {};
}

Status Roster::CheckSilent(const std::set<StoreId>& stores,
                           const std::vector<NodeSurvey>& answers) const {
  for (const NodeSurvey& survey : answers) {
    for (const NodeRecord& node : survey.nodes) {
      if (!stores.contains(node.store) || node.silent_for >= kMinSilence) continue;
      return Status(Code::kUnavailable, "node " + node.name + " is not lost: it does not answer " +
                                            "this command, but node " + NameOf(survey.store) +
                                            " still hears from it; stop it for good first");
    }
  }
  return {};
}

}  // namespace rutile::recovery
