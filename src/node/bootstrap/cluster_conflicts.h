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

// Reports nodes of other foundings that this node runs into, in the log and as problems. A conflict
// ends when it has not been noted for a few seconds. Thread-safe.
class ClusterConflicts {
 public:
  static constexpr Duration kLifetime = Seconds(5);
  static constexpr const char* kProblemKind = "cluster_conflict";
  static constexpr const char* kSteps =
      "the two clusters were founded separately and exchange no data. Find out which one has the "
      "data you need by giving a command only the endpoints of one. Stop the nodes of the other, "
      "mount their original volumes or empty their data directories, and start them again. If the "
      "cluster you keep has lost its majority for good, run `rutile recover`";

  // `cluster` and `name` are this node's. The references outlive the object.
  ClusterConflicts(ClusterId cluster, std::string name, const Clock& clock, Logger& logger)
      : cluster_(cluster), name_(std::move(name)), clock_(clock), logger_(logger) {}

  // The node at the address of `member` belongs to cluster `other`.
  void NoteMember(ClusterId other, const placement::Member& member);
  // A node of cluster `other` takes this one for a member. `sender` is its end of the connection.
  void NoteSender(ClusterId other, const std::string& sender);

  std::vector<Problem> Problems() const;

 private:
  struct Conflict {
    std::string what = {};
    Instant noted = {};
  };
  // The other cluster, and the member whose address it has. Zero stands for senders.
  using Key = std::pair<ClusterId, StoreId>;

  void Note(const Key& key, const std::string& what);

  const ClusterId cluster_;
  const std::string name_;
  const Clock& clock_;
  Logger& logger_;
  mutable Mutex mutex_;
  std::map<Key, Conflict> conflicts_ GUARDED_BY(mutex_);
};

}  // namespace rutile::node
