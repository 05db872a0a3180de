#pragma once

#include <atomic>
#include <functional>

#include "api/pd_http/pd_api.h"
#include "client/channel.h"
#include "node/node.h"
#include "server/security/security.h"
#include "server/telemetry.h"

namespace rutile::server {

// The dependencies that the client port and the status port share. The references outlive both
// ports.
struct PortDeps {
  node::Node& node;
  Security& security;
  Telemetry& telemetry;
  client::Connect connect;  // Opens a channel to a node of the cluster.
  // Health checks report this. It is true from the end of the start to the beginning of the stop.
  const std::atomic<bool>& is_serving;
  std::function<rpc::SettingValues()> settings;  // See rpc::PdApiOptions.
  // Adds the console's data routes, which are all under /console/api/, to a port's router.
  std::function<void(rpc::HttpRouter&)> add_console_api = {};
};

}  // namespace rutile::server
