#pragma once

#include <string>
#include <string_view>

#include "server/ports/port_deps.h"
#include "server/server_options.h"
#include "transport/http/server.h"

namespace rutile::server {

// Adds the web console, with its login, to the service of a port. `port_name` differs between the
// ports of a node.
void MountConsole(const PortDeps& deps, std::string_view port_name, rpc::HttpService& service);

// Returns the URL at which a browser finds the console of a running node. It prefers the status
// port, which needs no client certificate.
std::string ConsoleUrl(const ServerOptions& options);

}  // namespace rutile::server
