#pragma once

#include <functional>
#include <string>

#include "api/br/storage/storage_policy.h"
#include "base/diagnostics/problem.h"
#include "server/server_options.h"
#include "server/settings/node_settings.h"

namespace rutile::server {

// Keeps the node's storage policy equal to the setting external-storage in its configuration file.
// It is not a cluster-wide setting, so only whoever controls the machine decides where it writes.
//
// Not thread-safe: it is used on the operations executor. Copies of policy() follow its changes.
class StorageSetting {
 public:
  // `options` outlives the object, and is valid. `read` may be null; see Server::Process.
  StorageSetting(const ServerOptions& options, std::function<Result<std::string>()> read);

  const br::StoragePolicy& policy() const { return policy_; }
  // Adopts the file's value if it has changed. An invalid one becomes a problem.
  void Reload(NodeSettings& settings, ProblemRegistry& problems);

 private:
  Status TryReload(NodeSettings& settings);

  const ServerOptions& options_;
  const std::function<Result<std::string>()> read_;
  const br::StoragePolicy policy_;
  std::string value_ = options_.external_storage;
};

}  // namespace rutile::server
