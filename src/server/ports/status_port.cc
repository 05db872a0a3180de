#include "server/ports/status_port.h"

#include <fmt/core.h>

#include <functional>

#include "base/host_port.h"
#include "server/ports/console.h"
#include "server/ports/profiles.h"

namespace rutile::server {

Result<std::unique_ptr<rpc::HttpStatusServer>> OpenStatusPort(const std::string& listen,
                                                              bool is_restricted,
                                                              const PortDeps& deps) {
  node::Node& node = deps.node;
  const Security& security = deps.security;
  Telemetry& telemetry = deps.telemetry;
  const auto is_serving = [&flag = deps.is_serving] { return flag.load(); };
  const auto metrics = [&telemetry, &security] { return telemetry.Render(security); };
  const rpc::HttpExtras extras{
      .pd = PdOptionsOf(deps),
      .profiles = {{"profile", std::bind_front(TakeProfile, Profile::Kind::kCpu, is_serving)},
                   {"heap", std::bind_front(TakeProfile, Profile::Kind::kHeap, is_serving)}},
      .tls = security.server_tls(),
      .limits = deps.http_limits,
      .mount_console =
          [&deps](rpc::HttpService& service) { MountConsole(deps, "status", service); },
      .is_restricted = is_restricted};
  RUTILE_ASSIGN_OR_RETURN(std::unique_ptr<rpc::HttpStatusServer> http,
                          rpc::HttpStatusServer::Start(listen, node, is_serving, metrics, extras));
  const std::string& node_address = node.cluster().Find(node.identity().store)->address;
  node.placement().heartbeats().SetStatusAddress(
      ReachableAddress(listen, http->port(), node_address));
  return http;
}

std::string ReachableAddress(const std::string& listen, std::uint16_t port,
                             const std::string& node_address) {
  std::string host(SplitHostPort(listen).host);
  if (host == "0.0.0.0" || host == "[::]") host = SplitHostPort(node_address).host;
  return fmt::format("{}:{}", host, port);
}

}  // namespace rutile::server
