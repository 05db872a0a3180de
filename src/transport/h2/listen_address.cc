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
void Split(const std::string& address, std::string* host, std::string* port) {
  const HostPortView written = SplitHostPort(address);
  *host = written.host;
  *port = written.port;
  if (host->size() > 2 && host->front() == '[' && host->back() == ']') {
    *host = host->substr(1, host->size() - 2);
  }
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

using AddressList = std::unique_ptr<addrinfo, void (*)(addrinfo*)>;

Result<AddressList> LookUpStreamAddresses(const std::string& host, const std::string& port) {
  addrinfo hints = {};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  if (const int error = ::getaddrinfo(host.c_str(), port.c_str(), &hints, &found); error != 0) {
    return Status(Code::kUnavailable, host + ": " + ::gai_strerror(error));
  }
  return AddressList(found, ::freeaddrinfo);
}

}  // namespace

Result<ResolvedHost> ResolveHost(const std::string& address) {
  RUTILE_ASSIGN_OR_RETURN(const HostAndPort parts, SplitAddress(address));
  RUTILE_ASSIGN_OR_RETURN(const AddressList list, LookUpStreamAddresses(parts.host, "0"));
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
  const Result<AddressList> list = LookUpStreamAddresses(parts.value().host, parts.value().port);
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
  std::string host;
  std::string port;
  Split(address, &host, &port);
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
  addrinfo hints = {};
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = AI_PASSIVE | AI_NUMERICHOST;
  addrinfo* found = nullptr;
  // Only the host matters, so any port will do.
  if (::getaddrinfo(parts.host.c_str(), "0", &hints, &found) == 0) {
    ::freeaddrinfo(found);
    return {};
  }
  hints.ai_flags = AI_PASSIVE;
  if (const int error = ::getaddrinfo(parts.host.c_str(), "0", &hints, &found); error != 0) {
    return Status(Code::kUnavailable, parts.host + ": " + ::gai_strerror(error));
  }
  bool is_elsewhere = true;
  for (const addrinfo* one = found; one != nullptr; one = one->ai_next) {
    is_elsewhere &= TryBind(*one) == EADDRNOTAVAIL;
  }
  ::freeaddrinfo(found);
  if (!is_elsewhere) return {};
  return Status(Code::kUnavailable, parts.host + " is an address of another machine");
}

Result<std::string> FindSourceAddress(const std::string& address) {
  RUTILE_ASSIGN_OR_RETURN(const HostAndPort parts, SplitAddress(address));
  addrinfo hints = {};
  hints.ai_socktype = SOCK_DGRAM;  // Connecting a UDP socket sends no packet.
  addrinfo* found = nullptr;
  if (const int error = ::getaddrinfo(parts.host.c_str(), parts.port.c_str(), &hints, &found);
      error != 0) {
    return Status(Code::kUnavailable, parts.host + ": " + ::gai_strerror(error));
  }
  std::string host;
  for (const addrinfo* one = found; one != nullptr && host.empty(); one = one->ai_next) {
    const int socket = ::socket(one->ai_family, one->ai_socktype, one->ai_protocol);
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
  ::freeaddrinfo(found);
  if (host.empty()) return Status(Code::kUnavailable, "there is no route to " + address);
  return host;
}

Status ExplainBindFailure(const std::string& address) {
  const std::string what = "cannot listen on " + address + ": ";
  std::string host;
  std::string port;
  Split(address, &host, &port);
  addrinfo hints = {};
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = AI_PASSIVE;
  addrinfo* found = nullptr;
  if (const int error = ::getaddrinfo(host.c_str(), port.c_str(), &hints, &found); error != 0) {
    return Status(Code::kInvalidArgument, what + ::gai_strerror(error));
  }
  int error = 0;
  for (const addrinfo* one = found; one != nullptr && error == 0; one = one->ai_next) {
    error = TryBind(*one);
  }
  ::freeaddrinfo(found);
  if (error == 0)
    return Status(Code::kUnavailable, what + "the attempt failed, but may succeed now");
  const Code code = error == EADDRINUSE                         ? Code::kAlreadyExists
                    : error == EACCES || error == EADDRNOTAVAIL ? Code::kInvalidArgument
                                                                : Code::kIoError;
  return Status(code, what + std::strerror(error));
}

bool IsLoopback(const std::string& address) {
  const std::string_view host = SplitHostPort(address).host;
  const bool is_number = host.find_first_not_of("0123456789.") == std::string_view::npos;
  return host == "localhost" || host == "[::1]" || (is_number && host.starts_with("127."));
}

}  // namespace rutile::transport
