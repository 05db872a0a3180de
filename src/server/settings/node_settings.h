#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/diagnostics/log.h"
#include "base/mutex.h"
#include "env/env.h"
#include "placement/placement.h"
#include "rpc/dispatch/methods.h"
#include "rpc/server/guard.h"
#include "server/settings/flag_publisher.h"
#include "server/settings/settings.h"

namespace rutile {
class GetSettingsResponse;
class SetSettingRequest;
}  // namespace rutile

namespace rutile::server {

// Returns the cluster's settings and users as this node last saved them in the file SETTINGS, or
// empty settings if there is no such file. A node needs them before placement is available.
Result<placement::Settings> LoadClusterSettings(FileSystem& files);

// Keeps a running node in sync with the settings and users of its cluster, and serves `rutile
// config`.
//
// After Open() it runs on the executor, except where a method says otherwise.
class NodeSettings {
 public:
  // The references outlive the object.
  struct Deps {
    GivenSettings given;
    FileSystem& files;
    rpc::Guard& guard;  // Receives the users and their permissions.
    Logger& logger;
    Executor& executor;
    std::function<void(const ServerOptions&)> apply;  // Applies the live settings.
  };
  static Result<std::unique_ptr<NodeSettings>> Open(Deps deps);

  // Adopts `settings` if their revision is newer than the known one. Right after a start,
  // placement's settings may be older. It also retries a failed save.
  void Update(const placement::Settings& settings);
  // Accepts the user `name` as an administrator until the cluster has stored its first one. It is
  // called before the executor uses the object.
  Status AssumeFirstAdmin(std::string name);
  // Records that the node now runs with another value from its configuration file.
  void OnFileChanged(const std::string& name, const std::string& value);
  // Stores what the flags demand of the whole cluster; see FlagPublisher.
  void PublishFlags(placement::Placement& placement, std::uint64_t cluster_version);
  // Registers the calls of `rutile config`. Thread-safe. `placement` outlives the server.
  void Register(placement::Placement& placement, rpc::Methods* methods);
  // Returns a line for each setting that is ignored or outside its range. Any thread.
  std::vector<std::string> warnings() const;
  // Returns the settings that the node runs with. Any thread.
  std::vector<Setting> effective() const;

 private:
  explicit NodeSettings(Deps deps) : deps_(std::move(deps)) {}

  void Adopt(const placement::Settings& settings);
  void Save();
  Status SetUsers();
  void SetEffective(std::vector<Setting> settings);
  // Replaces the warnings, and logs those that are new.
  void SetWarnings(const std::vector<std::string>& warnings);
  Status Check(const SetSettingRequest& request, const placement::Settings& settings,
               bool has_secret) const;
  void Describe(GetSettingsResponse* response) const;

  Deps deps_;
  placement::Settings stored_;  // The cluster's settings as last received.
  std::string first_admin_;
  FlagPublisher publisher_;
  bool is_saved_ = true;  // SETTINGS is up to date with `stored_`.
  // The values after the next start, in the same order as `effective_`.
  std::vector<Setting> wanted_;
  mutable Mutex mutex_;
  std::vector<Setting> effective_ GUARDED_BY(mutex_);
  std::vector<std::string> warnings_ GUARDED_BY(mutex_);
};

}  // namespace rutile::server
