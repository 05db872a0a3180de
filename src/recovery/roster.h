#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "recovery/survey.h"

namespace rutile::recovery {

// Tracks the nodes of the cluster and which of them are lost. It merges the node lists of all
// survivors, because a single survivor's replica of placement may be stale. Not thread-safe.
class Roster {
 public:
  // A node counts as alive if any survivor has received a heartbeat from it within this time. Nodes
  // send one every second.
  static constexpr Duration kMinDisconnectedTime = Seconds(3);
  // How long Resolve() asks its caller to retry before it fails permanently.
  static constexpr Duration kMaxWait = Seconds(10);

  // Merges the nodes and fenced stores of `survey`. A node's own record overrides other records of
  // it.
  void AddSurvey(const NodeSurvey& survey);
  // Resolves the node `names` that the operator declared lost to stores, and adds them to lost().
  // `responses` are the surveys of the nodes that responded. Fails unless exactly the named nodes
  // are unreachable. Returns kUnavailable if a retry may succeed soon and `waited` is below
  // kMaxWait.
  Status Resolve(const std::vector<std::string>& names, const std::vector<NodeSurvey>& responses,
                 Duration waited);

  // Returns the nodes that are neither lost nor removed.
  std::vector<NodeRecord> Members() const;
  bool IsMember(StoreId store) const { return !lost_.contains(store) && !removed_.contains(store); }
  std::string NameOf(StoreId store) const;
  // Returns the lost stores, including those that an earlier recovery has fenced.
  const std::set<StoreId>& lost() const { return lost_; }

 private:
  // Returns kUnavailable if a survivor has received a heartbeat from one of `stores` within
  // kMinDisconnectedTime.
  Status CheckDisconnected(const std::set<StoreId>& stores,
                           const std::vector<NodeSurvey>& responses) const;

  std::map<StoreId, NodeRecord> nodes_;
  std::set<StoreId> lost_;
  std::set<StoreId> removed_;
};

// Returns whether `node` is "NAME.replaced-ID" for one of `names`. That is the name of a store
// whose disk was replaced and whose replicas have not all been moved yet.
bool IsPredecessor(const std::string& node, const std::vector<std::string>& names);

std::string JoinNames(const std::vector<std::string>& names);

}  // namespace rutile::recovery
