#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/status.h"

namespace rutile {

// "host:port", taken apart: where somebody listens, or is dialled.
struct HostPort {
  std::string host = {};  // A name, or an IP address; one of IPv6 without its brackets.
  std::uint16_t port = 0;
};

// kInvalidArgument says why others could not read it, and what to write instead: addresses are
// handed on to clients in all languages, which agree on less than one system's library takes.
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
