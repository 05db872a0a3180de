#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/status.h"

namespace rutile {

// A parsed "host:port" address.
struct HostPort {
  std::string host = {};  // A host name or an IP address. An IPv6 address has no brackets.
  std::uint16_t port = 0;
};

// Parses and validates `address`. On failure, returns kInvalidArgument with the reason and the
// expected form. It is stricter than the system's resolver, because addresses are passed on to
// clients in many languages, which must all be able to parse them.
Result<HostPort> ParseHostPort(std::string_view address);

// The two halves of an address exactly as they were written. Both point into the address.
struct HostPortView {
  std::string_view host = {};  // An IPv6 address keeps its brackets, if it has them.
  std::string_view port = {};  // Empty if the address has no colon.
};

// Splits `address` at its last colon and validates nothing. Use ParseHostPort to check input.
HostPortView SplitHostPort(std::string_view address);

// Returns "host:port", with brackets around an IPv6 address. `host` must have no brackets.
std::string JoinHostPort(std::string_view host, std::string_view port);
std::string JoinHostPort(std::string_view host, std::uint16_t port);

}  // namespace rutile
