#pragma once

#include <atomic>
#include <functional>
#include <memory>

#include "api/br/storage/storage_policy.h"
#include "api/pd_http/pd_api.h"
#include "api/pd_http/store_progress.h"
#include "base/idle_memory.h"
#include "client/channel.h"
#include "node/node.h"
#include "server/security/security.h"
#include "server/telemetry.h"
#include "transport/http/limits.h"

namespace rutile::server {

// The dependencies that the client port and the status port share. The references outlive both
// ports.
struct PortDeps {
  node::Node& node;
  Security& security;
  Telemetry& telemetry;
  IdleMemory& idle_memory;
  client::Connect connect;  // Opens a channel to a node of the cluster.
  // Health checks report this. It is true from the end of the start to the beginning of the stop.
  const std::atomic<bool>& is_serving;
  std::function<rpc::SettingValues()> settings;  // See rpc::PdApiOptions.
  br::StoragePolicy storage = {};
  rpc::HttpLimits http_limits = {};
  // Adds the console's data routes, which are all under /console/api/, to a port's router.
  std::function<void(rpc::HttpRouter&)> add_console_api = {};
  std::shared_ptr<rpc::StoreProgress> store_progress = std::make_shared<rpc::StoreProgress>();
};

// Returns the options of PD's HTTP API that both ports share.
inline rpc::PdApiOptions PdOptionsOf(const PortDeps& deps) {
  const Security& security = deps.security;
  return {.is_encrypted = security.has_tls(),
          .has_access_control = [&security] { return security.is_access_control_on(); },
          .auditor = &deps.security.guard(),
          .connect = deps.connect,
          .unsupported = &deps.telemetry.unsupported_calls(),
          .settings = deps.settings,
          .progress = deps.store_progress};
}

}  // namespace rutile::server
