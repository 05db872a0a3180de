#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/diagnostics/log.h"
#include "base/mutex.h"
#include "env/env.h"
#include "placement/placement.h"
#include "rpc/server/guard.h"
#include "rpc/services/methods.h"
#include "server/settings/settings.h"

namespace rutile {
class GetSettingsResponse;
class SetSettingRequest;
}  // namespace rutile

namespace rutile::server {

// What a node has last heard of the cluster's settings and users, from its file SETTINGS; none if
// there is no such file. It needs them before placement can tell it.
Result<placement::Settings> LoadClusterSettings(FileSystem& files);

// Keeps a running node in step with the settings and users of its cluster, and answers
// `rutile config`. On the executor, once it is open.
class NodeSettings {
 public:
  // All outlive it.
  struct Parts {
    GivenSettings given;
    SettingsParser parse;
    FileSystem& files;
    rpc::Guard& guard;  // Gets the users.
    Logger& logger;
    Executor& executor;
    std::function<void(const ServerOptions&)> apply;  // Takes over the settings that are live.
  };
  static Result<std::unique_ptr<NodeSettings>> Open(Parts parts);

  // Unless they are older than those that it has, as placement's are right after a start.
  void Take(const placement::Settings& settings);
  // Any thread. `placement` outlives the server.
  void Register(placement::Placement& placement, rpc::Methods* methods);
  // Returns a line for each setting that is ignored or outside its range. Any thread.
  std::vector<std::string> warnings() const;

 private:
  explicit NodeSettings(Parts parts) : parts_(std::move(parts)) {}

  void Adopt(const placement::Settings& settings);
  void Save();
  Status SetUsers();
  // Replaces the warnings, and logs those that are new.
  void SetWarnings(const std::vector<std::string>& warnings);
  Status Check(const SetSettingRequest& request, const placement::Settings& settings,
               bool has_secret) const;
  void Describe(GetSettingsResponse* response) const;

  const Parts parts_;
  placement::Settings heard_;
  bool is_saved_ = true;
  std::vector<Setting> in_force_;
  std::vector<Setting> wanted_;  // The same, but for those that wait for the next start.
  mutable Mutex mutex_;
  std::vector<std::string> warnings_ GUARDED_BY(mutex_);
};

}  // namespace rutile::server
