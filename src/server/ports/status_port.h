#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "base/status.h"
#include "server/ports/port_deps.h"
#include "status_port/http_status.h"

namespace rutile::server {

// Serves the status pages, metrics and profiles over HTTP at `listen`, and publishes the port's
// address through placement. Destroying the result closes the port.
Result<std::unique_ptr<rpc::HttpStatusServer>> OpenStatusPort(const std::string& listen,
                                                              bool is_restricted,
                                                              const PortDeps& deps);

// Returns the address at which others reach a listener that was bound to `listen` and got `port`.
// A wildcard host cannot be dialed, so it is replaced with the host of `node_address`.
std::string ReachableAddress(const std::string& listen, std::uint16_t port,
                             const std::string& node_address);

}  // namespace rutile::server
