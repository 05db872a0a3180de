#include "server/bootstrap/own_address.h"

#include <cstdint>
#include <string>

#include "base/host_port.h"
#include "config/address_url.h"
#include "transport/h2/listen_address.h"

namespace rutile::server {
namespace {

// Holds the advertised address if the node listened on it at its last start, and is empty or
// missing otherwise.
constexpr const char* kOwnAddressFile = "ADDRESS";
constexpr std::uint16_t kDefaultPort = 20160;

bool IsWildcardHost(const std::string& host) {
  return host == "0.0.0.0" || host == "::" || host == "*" || host == "0";
}

bool IsIpAddress(const std::string& host) {
  return host.find(':') != std::string::npos ||
         host.find_first_not_of("0123456789.") == std::string::npos;
}

bool IsLocalIpAddress(const HostPort& address) {
  if (!IsIpAddress(address.host)) return false;
  const Result<transport::ResolvedHost> host =
      transport::ResolveHost(JoinHostPort(address.host, address.port));
  return host.ok() && host.value().is_local;
}

bool ListensOnAdvertisedAddress(const ServerOptions& options) {
  if (options.listen == options.advertise) return true;
  const Result<HostPort> listen = ParseHostPort(options.listen);
  const Result<HostPort> advertise = ParseHostPort(options.advertise);
  return listen.ok() && advertise.ok() && IsWildcardHost(listen.value().host) &&
         listen.value().port == advertise.value().port && IsLocalIpAddress(advertise.value());
}

// Returns the local IP address that reaches the first routable address in `list`.
Result<std::string> FindSourceAddressToAny(const std::string& list) {
  Result<std::string> host = Status(Code::kInvalidArgument, "--join has no address");
  for (const std::string& address : SplitAddressList(list)) {
    host = transport::FindSourceAddress(address);
    if (host.ok()) break;
  }
  return host;
}

}  // namespace

Status CompleteJoinAddresses(ServerOptions* options) {
  if (options->advertise.empty()) {
    HostPort listen{.port = kDefaultPort};
    if (!options->listen.empty()) {
      RUTILE_ASSIGN_OR_RETURN(listen, ParseHostPort(options->listen));
    }
    if (listen.host.empty() || IsWildcardHost(listen.host)) {
      RUTILE_ASSIGN_OR_RETURN(listen.host, FindSourceAddressToAny(options->join));
    }
    options->advertise = JoinHostPort(listen.host, listen.port);
  }
  if (options->listen.empty()) options->listen = options->advertise;
  return {};
}

void FollowListenAddress(FileSystem& files, ServerOptions* options) {
  if (!options->advertise.empty()) return;
  const Result<std::string> saved = files.ReadAll(kOwnAddressFile);
  if (!saved.ok()) return;
  const Result<HostPort> parsed = ParseHostPort(saved.value());
  const Result<HostPort> listen =
      ParseHostPort(options->listen.empty() ? saved.value() : options->listen);
  if (!parsed.ok() || !listen.ok() || listen.value().port == 0) return;
  const HostPort& before = parsed.value();
  HostPort now = listen.value();
  if (options->listen.empty() || IsWildcardHost(now.host)) {
    now.host = before.host;
    if (IsIpAddress(before.host) && !IsLocalIpAddress(before) && !options->join.empty()) {
      const Result<std::string> host = FindSourceAddressToAny(options->join);
      if (host.ok()) now.host = host.value();
    }
  } else if (!IsIpAddress(before.host) && IsIpAddress(now.host)) {
    now.host = before.host;  // Certificates and clients may rely on the name.
  }
  const std::string address = JoinHostPort(now.host, now.port);
  // A move to loopback is far more often a mistake, and would cut the node off.
  if (transport::IsLoopback(address) && !transport::IsLoopback(saved.value())) return;
  options->advertise = address;
}

Status SaveOwnAddress(FileSystem& files, const ServerOptions& options) {
  const std::string address = ListensOnAdvertisedAddress(options) ? options.advertise : "";
  const Result<std::string> saved = files.ReadAll(kOwnAddressFile);
  if (saved.ok() ? saved.value() == address : address.empty()) return {};
  return WriteFileAtomically(files, ".", kOwnAddressFile, address);
}

}  // namespace rutile::server
