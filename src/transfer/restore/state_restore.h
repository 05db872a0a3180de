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

// Gives a cluster the users, settings, rules, limits and resource groups of a backup. It only adds
// what the cluster lacks, so it can be repeated. Blocking.
class StateRestore {
 public:
  using KeyspaceIds = std::map<std::uint32_t, std::uint32_t>;

  // `keyspaces` maps the ids of the backup to those of the cluster.
  StateRestore(job::Cluster& cluster, const ClusterState& state, const KeyspaceIds& keyspaces,
               const job::WorkOptions& work);

  // Restores the state. When it returns, all nodes that run have applied the settings.
  Status Apply();
  // Only reports what the cluster lacks. `verb` introduces the list, and `advice` follows it.
  Status Report(const std::string& verb, const std::string& advice);

  // Returns whether the backup's cluster enforced access control.
  bool was_protected() const;
  // Returns whether all nodes that respond enforce it.
  Result<bool> IsProtected();

 private:
  Result<ImportStateResponse> Import(bool is_dry_run);
  Status ApplySetting(const std::string& name, const std::string& value, bool is_dry_run);
  void Note(const std::string& verb, const google::protobuf::RepeatedPtrField<std::string>& items,
            const std::string& advice = {}) const;

  job::Cluster& cluster_;
  const job::WorkOptions& work_;
  ImportStateRequest request_;
};

}  // namespace rutile::backup
