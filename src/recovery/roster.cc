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

void Roster::AddSurvey(const NodeSurvey& survey) {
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
                       const std::vector<NodeSurvey>& responses, Duration waited) {
  const auto is_name_of = [this](const std::string& name, bool must_be_lost) {
    return std::ranges::any_of(nodes_, [&](const auto& node) {
      return node.second.name == name && (!must_be_lost || lost_.contains(node.first));
    });
  };
  std::vector<std::string> unknown, alive, unreachable;
  for (const std::string& name : names) {
    if (!is_name_of(name, /*must_be_lost=*/false)) unknown.push_back(name);
  }
  if (!unknown.empty()) {
    return Status(Code::kNotFound, "there is no node " + JoinNames(unknown) +
                                       "; `rutile node list` shows all nodes");
  }
  std::set<StoreId> named;
  for (const NodeRecord& node : Members()) {
    const bool is_named = std::ranges::find(names, node.name) != names.end();
    if (std::ranges::find(responses, node.store, &NodeSurvey::store) != responses.end()) {
      if (is_named) alive.push_back(node.name);
    } else if (is_named || IsPredecessor(node.name, names)) {
      named.insert(node.store);
    } else {
      unreachable.push_back(node.name);
    }
  }
  // A node is registered shortly before it starts responding. One that has just taken over a lost
  // node's name must not be mistaken for the lost node.
  const auto is_successor = [&](StoreId store) {
    return is_name_of(NameOf(store), /*must_be_lost=*/true);
  };
  const bool may_wait = waited < kMaxWait;
  if (may_wait && std::ranges::any_of(named, is_successor)) {
    return Status(Code::kUnavailable, "a node may be starting");
  }
  // An empty node may take over a lost node's name while the recovery is interrupted. The same
  // command must still be able to finish it.
  const bool is_resumed = std::ranges::any_of(responses, &NodeSurvey::is_recovering);
  if (is_resumed && named.empty()) {
    std::erase_if(alive, [&](const auto& name) { return is_name_of(name, /*must_be_lost=*/true); });
  }
  if (!alive.empty()) {
    return Status(
        Code::kFailedPrecondition,
        "node " + JoinNames(alive) + " answers and is not lost; stop it permanently first");
  }
  if (!unreachable.empty()) {
    return Status(is_resumed && may_wait ? Code::kUnavailable : Code::kFailedPrecondition,
                  "node " + JoinNames(unreachable) +
                      " does not answer either: start it, because it may have data that the others "
                      "lack, or declare it lost");
  }
  if (const Status status = CheckDisconnected(named, responses); !status.ok()) {
    return may_wait ? status : Status(Code::kFailedPrecondition, status.message());
  }
  lost_.insert(named.begin(), named.end());
  return {};
}

Status Roster::CheckDisconnected(const std::set<StoreId>& stores,
                                 const std::vector<NodeSurvey>& responses) const {
  for (const NodeSurvey& survey : responses) {
    for (const NodeRecord& node : survey.nodes) {
      if (!stores.contains(node.store) || node.silent_for >= kMinDisconnectedTime) continue;
      return Status(Code::kUnavailable, "node " + node.name + " is not lost: it does not answer " +
                                            "this command, but node " + NameOf(survey.store) +
                                            " still hears from it; stop it permanently first");
    }
  }
  return {};
}

}  // namespace rutile::recovery
