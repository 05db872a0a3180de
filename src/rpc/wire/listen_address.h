#pragma once

#include <string>

#include "base/status.h"

namespace rutile::rpc {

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

// Why `address`, which could not be listened on, could not: asks the system once more.
Status ExplainBindFailure(const std::string& address);

// Whether only this machine can reach it, as far as the text tells.
bool IsLoopback(const std::string& address);

}  // namespace rutile::rpc
