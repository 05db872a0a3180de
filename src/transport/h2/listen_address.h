#pragma once

#include <string>

#include "base/status.h"
#include "base/time.h"

namespace rutile::transport {

// The parts of an address; the host without brackets.
struct HostAndPort {
  std::string host = {};
  std::string port = {};
};

// As ParseHostPort has it (base/host_port.h); an IPv6 address may also stand without its brackets
// here, as in "::1:20160".
Result<HostAndPort> SplitAddress(const std::string& address);

// OK if SplitAddress takes it.
Status CheckListenAddress(const std::string& address);

// kUnavailable while the host of `address` is a name that cannot be looked up, or that stands for
// addresses of other machines: records of a new machine may come after it.
Status CheckNameIsHere(const std::string& address);

// The address of this machine from which it would reach `address`: a number, and for others the way
// back. Sends nothing. kUnavailable: there is no way, or the name cannot be looked up.
Result<std::string> LocalHostTowards(const std::string& address);

// What the host of an address stands for on this machine.
struct ResolvedHost {
  std::string ip = {};       // The first of its IP addresses.
  bool is_loopback = false;  // All of them are loopback addresses.
  bool is_local = false;     // At least one of them belongs to this machine.
};
// Blocks while a name is looked up. Returns kUnavailable if it is unknown.
Result<ResolvedHost> ResolveHost(const std::string& address);

// Returns whether a TCP connection to `address` is established within `timeout`. Sends nothing.
bool AcceptsConnections(const std::string& address, Duration timeout);

// Why `address`, which could not be listened on, could not: asks the system once more.
Status ExplainBindFailure(const std::string& address);

// Whether only this machine can reach it, as far as the text tells.
bool IsLoopback(const std::string& address);

}  // namespace rutile::transport
