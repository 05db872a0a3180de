#include "base/host_port.h"

#include <algorithm>
#include <charconv>

namespace rutile {
namespace {

// Returns whether `host` is four dot-separated numbers up to 255, the only form of IPv4 address
// that all parsers agree on.
bool IsIpv4(std::string_view host) {
  for (int part = 0; part < 4; ++part) {
    unsigned number = 0;
    const auto [end, error] = std::from_chars(host.data(), host.data() + host.size(), number);
    if (error != std::errc() || number > 255) return false;
    host.remove_prefix(static_cast<std::size_t>(end - host.data()));
    if (part < 3 && !host.starts_with('.')) return false;
    if (part < 3) host.remove_prefix(1);
  }
  return host.empty();
}

// Returns why `host` is invalid, or an empty string if it is valid.
std::string DescribeHostError(std::string_view host, bool has_brackets) {
  if (host.empty()) return "no host";
  const auto is_forbidden = [](char c) {
    const auto byte = static_cast<unsigned char>(c);
    return byte <= 0x20 || byte == 0x7F ||
           std::string_view("/=,@[]\"'<>\\").find(c) != std::string_view::npos;
  };
  if (std::ranges::any_of(host, is_forbidden)) return "the host contains an invalid character";
  if (has_brackets) {
    const std::string_view address = host.substr(0, host.find('%'));
    const bool is_ipv6 =
        address.find_first_not_of("0123456789abcdefABCDEF:.") == std::string_view::npos &&
        std::ranges::count(address, ':') >= 2;
    return is_ipv6 ? "" : "only an IPv6 address has brackets";
  }
  const bool looks_like_ipv4 = host.find('.') != std::string_view::npos &&
                               host.find_first_not_of("0123456789.") == std::string_view::npos;
  return looks_like_ipv4 && !IsIpv4(host) ? "an IPv4 address has four numbers up to 255" : "";
}

}  // namespace

Result<HostPort> ParseHostPort(std::string_view address) {
  const auto reject = [address](std::string_view why) {
    return Status(Code::kInvalidArgument, "'" + std::string(address) + "' is not an address: " +
                                              std::string(why) + "; want host:port");
  };
  if (const std::size_t scheme = address.find("://"); scheme != std::string_view::npos) {
    return reject("it is a URL; leave out '" + std::string(address.substr(0, scheme + 3)) + "'");
  }
  const bool has_brackets = address.starts_with('[');
  const std::size_t end = has_brackets ? address.find(']') : address.rfind(':');
  if (has_brackets && end == std::string_view::npos) return reject("a bracket is not closed");
  const std::string_view host = has_brackets ? address.substr(1, end - 1) : address.substr(0, end);
  if (!has_brackets && std::ranges::count(address, ':') > 1) {
    return reject("an IPv6 address has brackets, as in " +
                  JoinHostPort(host, address.substr(end + 1)));
  }
  std::string_view port = end == std::string_view::npos ? "" : address.substr(end);
  if (has_brackets) port.remove_prefix(1);
  if (!port.starts_with(':')) return reject("no port");
  port.remove_prefix(1);
  if (const std::string host_error = DescribeHostError(host, has_brackets); !host_error.empty()) {
    return reject(host_error);
  }
  std::uint16_t number = 0;
  const auto [rest, error] = std::from_chars(port.data(), port.data() + port.size(), number);
  if (error != std::errc() || rest != port.data() + port.size()) {
    return reject("the port is not a number from 1 to 65535");
  }
  return HostPort{.host = std::string(host), .port = number};
}

HostPortView SplitHostPort(std::string_view address) {
  const std::size_t colon = address.rfind(':');
  if (colon == std::string_view::npos) return {.host = address};
  return {.host = address.substr(0, colon), .port = address.substr(colon + 1)};
}

std::string JoinHostPort(std::string_view host, std::string_view port) {
  const bool is_ipv6 = host.find(':') != std::string_view::npos;
  return (is_ipv6 ? "[" + std::string(host) + "]" : std::string(host)) + ":" + std::string(port);
}

std::string JoinHostPort(std::string_view host, std::uint16_t port) {
  return JoinHostPort(host, std::to_string(port));
}

}  // namespace rutile
