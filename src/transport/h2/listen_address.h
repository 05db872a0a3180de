#pragma once

#include <memory>
#include <string>

#include "base/status.h"
#include "base/time.h"

struct addrinfo;

namespace rutile::transport {

// A parsed address. An IPv6 host has no brackets.
struct HostAndPort {
  std::string host = {};
  std::string port = {};
};

// Parses an address like ParseHostPort (base/host_port.h), but also accepts an IPv6 address without
// brackets, as in "::1:20160".
Result<HostAndPort> SplitAddress(const std::string& address);

// Returns OK if SplitAddress accepts the address.
Status CheckListenAddress(const std::string& address);

// Calls getaddrinfo() for stream sockets with `flags`, which blocks while a name is looked up.
// Returns kUnavailable with `context` and the resolver's reason if that fails.
using AddressList = std::unique_ptr<addrinfo, void (*)(addrinfo*)>;
Result<AddressList> LookUpHost(const HostAndPort& address, int flags, const std::string& context);

// Returns kUnavailable if the host of `address` is a name that does not resolve, or that resolves
// only to other machines. This may be temporary, because the DNS records of a new machine can lag
// behind it. A numeric IP address is accepted without a check.
Status CheckHostIsLocal(const std::string& address);

// Returns the local IP address from which this machine would reach `address`, and so the one at
// which others can reach it. Sends nothing. Returns kUnavailable if there is no route or the name
// does not resolve.
Result<std::string> FindSourceAddress(const std::string& address);

// The result of resolving a host on this machine.
struct ResolvedHost {
  std::string ip = {};       // The first of its IP addresses.
  bool is_loopback = false;  // All of them are loopback addresses.
  bool is_local = false;     // At least one of them belongs to this machine.
};
// Blocks while a name is looked up. Returns kUnavailable if it is unknown.
Result<ResolvedHost> ResolveHost(const std::string& address);

// Returns whether a TCP connection to `address` is established within `timeout`. Sends nothing.
bool AcceptsConnections(const std::string& address, Duration timeout);

// Returns the reason why listening on `address` has failed, by trying to bind it again.
Status ExplainBindFailure(const std::string& address);

// Returns whether `address` is a loopback address, judging by its text alone.
bool IsLoopback(const std::string& address);

}  // namespace rutile::transport
