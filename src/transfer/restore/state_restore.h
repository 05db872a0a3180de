#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "job/cluster.h"
#include "job/work.h"
#include "transfer/restore/restore_plan.h"

namespace rutile::backup {

// Returns the newest state that was saved from the plan's backup up to its timestamp. Backups of
// earlier releases have none.
Result<std::optional<ClusterState>> LoadStateAt(Repository& repository, const RestorePlan& plan);

// Sets or unsets a setting for all nodes. As for `rutile config set`, every node must be able to
// run with the value. When it returns, those that respond have applied it.
Status SetNodeSetting(job::Cluster& cluster, const std::string& name,
                      const std::optional<std::string>& value);
// Turns the setting raw-history on unless it is on, and says so.
Status EnableRawHistory(job::Cluster& cluster, const job::WorkOptions& work);
// Returns whether all nodes that respond enforce access control.
Result<bool> IsProtected(job::Cluster& cluster);

// Gives a cluster the users, settings, rules, limits and resource groups of a backup.
// Each call can be repeated. Blocking.
class StateRestore {
 public:
  using KeyspaceIds = std::map<std::uint32_t, std::uint32_t>;

  // `keyspaces` maps the ids of the backup to those of the cluster.
  StateRestore(job::Cluster& cluster, const ClusterState& state, const KeyspaceIds& keyspaces,
               const job::WorkOptions& work);

  // Adds what the cluster lacks. When it returns, all nodes that run have applied the settings.
  Status Apply();
  // Makes the cluster's state equal to the given one, and so also replaces and removes. The result
  // lists the changes, and the settings that the nodes have refused.
  Result<ImportStateResponse> Mirror();
  // Only reports what the cluster lacks. `verb` introduces the list, and `advice` follows it.
  Status Report(const std::string& verb, const std::string& advice);

  // Returns whether the backup's cluster enforced access control.
  bool was_protected() const;

 private:
  Result<ImportStateResponse> Import(bool is_dry_run);
  void Note(const std::string& verb, const google::protobuf::RepeatedPtrField<std::string>& items,
            const std::string& advice = {}) const;

  job::Cluster& cluster_;
  const job::WorkOptions& work_;
  ImportStateRequest request_;
};

}  // namespace rutile::backup
