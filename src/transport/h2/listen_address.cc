#include "transport/h2/listen_address.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <memory>
#include <string_view>
#include <utility>

#include "base/host_port.h"

namespace rutile::transport {

namespace {

// Splits an address such as "[::1]:80" into "::1" and "80".
HostAndPort Split(const std::string& address) {
  auto [host, port] = SplitHostPort(address);
  if (host.size() > 2 && host.front() == '[' && host.back() == ']') {
    host = host.substr(1, host.size() - 2);
  }
  return {.host = std::string(host), .port = std::string(port)};
}

// Tries to bind and listen. Returns errno, or 0 on success.
int TryBind(const addrinfo& address) {
  const int socket = ::socket(address.ai_family, address.ai_socktype, address.ai_protocol);
  if (socket < 0) return errno;
  const int on = 1;
  ::setsockopt(socket, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
  int error = 0;
  if (::bind(socket, address.ai_addr, address.ai_addrlen) != 0 || ::listen(socket, 1) != 0) {
    error = errno;
  }
  ::close(socket);
  return error;
}

}  // namespace

Result<AddressList> LookUpHost(const HostAndPort& address, int flags, const std::string& context) {
  addrinfo hints = {};
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = flags;
  addrinfo* found = nullptr;
  const int error = ::getaddrinfo(address.host.c_str(), address.port.c_str(), &hints, &found);
  if (error != 0) return Status(Code::kUnavailable, context + ": " + ::gai_strerror(error));
  return AddressList(found, ::freeaddrinfo);
}

Result<ResolvedHost> ResolveHost(const std::string& address) {
  RUTILE_ASSIGN_OR_RETURN(const HostAndPort parts, SplitAddress(address));
  RUTILE_ASSIGN_OR_RETURN(const AddressList list, LookUpHost({parts.host, "0"}, 0, parts.host));
  ResolvedHost host{.is_loopback = true};
  for (const addrinfo* one = list.get(); one != nullptr; one = one->ai_next) {
    char text[NI_MAXHOST] = {};
    ::getnameinfo(one->ai_addr, one->ai_addrlen, text, sizeof(text), nullptr, 0, NI_NUMERICHOST);
    const std::string_view ip = text;
    const bool is_loopback = ip.starts_with("127.") || ip.starts_with("::ffff:127.") || ip == "::1";
    if (host.ip.empty()) host.ip = ip;
    host.is_loopback = host.is_loopback && is_loopback;
    host.is_local = host.is_local || is_loopback || TryBind(*one) == 0;
  }
  return host;
}

bool AcceptsConnections(const std::string& address, Duration timeout) {
  const Result<HostAndPort> parts = SplitAddress(address);
  if (!parts.ok()) return false;
  const Result<AddressList> list = LookUpHost(parts.value(), 0, address);
  if (!list.ok()) return false;
  const timeval limit{.tv_sec = ToMilliseconds(timeout) / 1000,
                      .tv_usec = ToMilliseconds(timeout) % 1000 * 1000};
  for (const addrinfo* one = list.value().get(); one != nullptr; one = one->ai_next) {
    const int socket = ::socket(one->ai_family, one->ai_socktype | SOCK_CLOEXEC, one->ai_protocol);
    if (socket < 0) continue;
    ::setsockopt(socket, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof(limit));  // It limits connect().
    const bool is_connected = ::connect(socket, one->ai_addr, one->ai_addrlen) == 0;
    ::close(socket);
    if (is_connected) return true;
  }
  return false;
}

Status CheckListenAddress(const std::string& address) { return SplitAddress(address).status(); }

Result<HostAndPort> SplitAddress(const std::string& address) {
  auto [host, port] = Split(address);
  // Existing clusters and clients use IPv6 addresses without brackets, and they can be dialed.
  in6_addr bare = {};
  const bool is_bare_ipv6 =
      !address.starts_with('[') && ::inet_pton(AF_INET6, host.c_str(), &bare) == 1;
  const Result<HostPort> parts = ParseHostPort(is_bare_ipv6 ? JoinHostPort(host, port) : address);
  if (!parts.ok()) return parts.status();
  return HostAndPort{.host = std::move(host), .port = std::to_string(parts.value().port)};
}

Status CheckHostIsLocal(const std::string& address) {
  RUTILE_ASSIGN_OR_RETURN(const HostAndPort parts, SplitAddress(address));
  // Only the host matters, so any port will do.
  const HostAndPort any_port{.host = parts.host, .port = "0"};
  if (LookUpHost(any_port, AI_PASSIVE | AI_NUMERICHOST, parts.host).ok()) return {};
  RUTILE_ASSIGN_OR_RETURN(const AddressList list, LookUpHost(any_port, AI_PASSIVE, parts.host));
  for (const addrinfo* one = list.get(); one != nullptr; one = one->ai_next) {
    if (TryBind(*one) != EADDRNOTAVAIL) return {};
  }
  return Status(Code::kUnavailable, parts.host + " is an address of another machine");
}

Result<std::string> FindSourceAddress(const std::string& address) {
  RUTILE_ASSIGN_OR_RETURN(const HostAndPort parts, SplitAddress(address));
  RUTILE_ASSIGN_OR_RETURN(const AddressList list, LookUpHost(parts, 0, parts.host));
  std::string host;
  for (const addrinfo* one = list.get(); one != nullptr && host.empty(); one = one->ai_next) {
    const int socket = ::socket(one->ai_family, SOCK_DGRAM, 0);  // Connecting it sends no packet.
    if (socket < 0) continue;
    sockaddr_storage own = {};
    socklen_t size = sizeof(own);
    char text[NI_MAXHOST] = {};
    const auto* name = static_cast<const sockaddr*>(static_cast<const void*>(&own));
    if (::connect(socket, one->ai_addr, one->ai_addrlen) == 0 &&
        ::getsockname(socket, static_cast<sockaddr*>(static_cast<void*>(&own)), &size) == 0 &&
        ::getnameinfo(name, size, text, sizeof(text), nullptr, 0, NI_NUMERICHOST) == 0) {
      host = text;
    }
    ::close(socket);
  }
  if (host.empty()) return Status(Code::kUnavailable, "there is no route to " + address);
  return host;
}

Status ExplainBindFailure(const std::string& address) {
  const std::string what = "cannot listen on " + address;
  const Result<AddressList> list = LookUpHost(Split(address), AI_PASSIVE, what);
  if (!list.ok()) return Status(Code::kInvalidArgument, list.status().message());
  int error = 0;
  for (const addrinfo* one = list.value().get(); one != nullptr && error == 0; one = one->ai_next) {
    error = TryBind(*one);
  }
  if (error == 0)
    return Status(Code::kUnavailable, what + ": the attempt failed, but may succeed now");
  const Code code = error == EADDRINUSE                         ? Code::kAlreadyExists
                    : error == EACCES || error == EADDRNOTAVAIL ? Code::kInvalidArgument
                                                                : Code::kIoError;
  return Status(code, what + ": " + std::strerror(error));
}

bool IsLoopback(const std::string& address) {
  const std::string_view host = SplitHostPort(address).host;
  const bool is_number = host.find_first_not_of("0123456789.") == std::string_view::npos;
  return host == "localhost" || host == "[::1]" || (is_number && host.starts_with("127."));
}

}  // namespace rutile::transport
