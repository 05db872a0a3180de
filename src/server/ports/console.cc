#include "server/ports/console.h"

#include <fmt/core.h>

#include "base/host_port.h"
#include "console/assets.h"
#include "console/login.h"
#include "server/ports/status_port.h"

namespace rutile::server {

void MountConsole(const PortDeps& deps, std::string_view port_name, rpc::HttpService& service) {
  rpc::ProtectConsole(
      {.guard = deps.security.guard(),
       .has_tls = deps.security.has_tls(),
       .cookie_suffix = fmt::format("{}-{}", deps.node.identity().store.value(), port_name)},
      service);
  if (deps.add_console_api) deps.add_console_api(service.router);
  rpc::AddConsolePages(service.router);
}

std::string ConsoleUrl(const ServerOptions& options) {
  std::string address = options.advertise;
  if (const Result<HostPort> status = ParseHostPort(options.status_listen);
      status.ok() && !options.is_status_port_restricted) {
    address = ReachableAddress(options.status_listen, status.value().port, options.advertise);
  }
  return fmt::format("{}://{}/console/", options.tls.empty() ? "http" : "https", address);
}

}  // namespace rutile::server
