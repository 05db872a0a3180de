#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "recovery/survey.h"

namespace rutile::recovery {

// The nodes of the cluster, as all survivors together know them, and which of them are lost. A
// single survivor is not enough, because its replica of placement may be stale.
class Roster {
 public:
  // A node that any survivor has heard from this recently is alive. Nodes report every second.
  static constexpr Duration kMinSilence = Seconds(3);
  static constexpr Duration kMaxWait = Seconds(10);

  void Learn(const NodeSurvey& survey);
  // Decides which stores the operator's `names` mean, given the nodes that answer. Returns
  // kUnavailable if asking again in a moment may succeed, unless the caller has `waited` for
  // kMaxWait.
  Status Resolve(const std::vector<std::string>& names, const std::vector<NodeSurvey>& answers,
                 Duration waited);

  // Returns the nodes that are neither lost nor removed.
  std::vector<NodeRecord> Members() const;
  bool IsMember(StoreId store) const { return !lost_.contains(store) && !removed_.contains(store); }
  std::string NameOf(StoreId store) const;
  // Includes the stores that an earlier recovery has fenced.
  const std::set<StoreId>& lost() const { return lost_; }

 private:
  // Returns kUnavailable if a survivor has heard from one of the stores within kMinSilence.
  Status CheckSilent(const std::set<StoreId>& stores, const std::vector<NodeSurvey>& answers) const;

  std::map<StoreId, NodeRecord> nodes_;
  std::set<StoreId> lost_;
  std::set<StoreId> removed_;
};

// Whether `node` is "NAME.replaced-ID" for one of `names`: a store whose disk was replaced, and
// whose replicas have not all been moved yet.
bool IsPredecessor(const std::string& node, const std::vector<std::string>& names);

std::string JoinNames(const std::vector<std::string>& names);

}  // namespace rutile::recovery
