#pragma once

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "base/diagnostics/log.h"
#include "base/diagnostics/problem.h"
#include "base/ids.h"
#include "base/mutex.h"
#include "env/env.h"
#include "placement/placement.h"

namespace rutile::node {

// Reports nodes of separately founded clusters that this node encounters, in the log and as health
// problems. A conflict ends when it has not been recorded again for kLifetime. Thread-safe.
class ClusterConflicts {
 public:
  static constexpr Duration kLifetime = Seconds(5);
  static constexpr const char* kProblemKind = "cluster_conflict";
  // The advice to the operator on how to resolve a conflict.
  static constexpr const char* kSteps =
      "the two clusters were founded separately and exchange no data. Find out which one has the "
      "data you need by giving a command only the endpoints of one. Stop the nodes of the other, "
      "mount their original volumes or empty their data directories, and start them again. If the "
      "cluster you keep has lost its majority permanently, run `rutile recover`";

  // `cluster` and `name` are this node's. The references outlive the object.
  ClusterConflicts(ClusterId cluster, std::string name, const Clock& clock, Logger& logger)
      : cluster_(cluster), name_(std::move(name)), clock_(clock), logger_(logger) {}

  // Records that the node at the address of `member` belongs to cluster `other`.
  void RecordMember(ClusterId other, const placement::Member& member);
  // Records that a node of cluster `other` treats this node as a member. `sender` is the remote
  // address of its connection.
  void RecordSender(ClusterId other, const std::string& sender);

  std::vector<Problem> Problems() const;

 private:
  struct Conflict {
    std::string what = {};
    Instant last_seen = {};
  };
  // The other cluster, and the member whose address it occupies. The store id is zero for conflicts
  // from RecordSender().
  using Key = std::pair<ClusterId, StoreId>;

  void Record(const Key& key, const std::string& what);

  const ClusterId cluster_;
  const std::string name_;
  const Clock& clock_;
  Logger& logger_;
  mutable Mutex mutex_;
  std::map<Key, Conflict> conflicts_ GUARDED_BY(mutex_);
};

}  // namespace rutile::node
