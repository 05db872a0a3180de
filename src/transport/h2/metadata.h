#pragma once

#include <strings.h>

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace rutile::transport {

// The custom headers of a call, with names in lower case.
using Metadata = std::vector<std::pair<std::string, std::string>>;

// A token is sent as "authorization: Bearer TOKEN".
inline constexpr std::string_view kAuthorization = "authorization";
inline constexpr std::string_view kBearer = "Bearer ";
// Has the id of the cluster that the caller expects, in decimal. Any other cluster rejects the
// call.
inline constexpr std::string_view kClusterId = "rutile-cluster-id";
// Names the user for whom a node forwards a call.
inline constexpr std::string_view kOnBehalfOf = "rutile-on-behalf-of";

// Returns the token of an Authorization header, or an empty string. The scheme may be in any case.
inline std::string_view BearerToken(std::string_view header) {
  if (header.size() < kBearer.size() ||
      ::strncasecmp(header.data(), kBearer.data(), kBearer.size()) != 0) {
    return {};
  }
  return header.substr(std::min(header.find_first_not_of(' ', kBearer.size()), header.size()));
}

// Returns the header that carries `token`, or no headers if it is empty.
inline Metadata MakeAuthMetadata(const std::string& token) {
  if (token.empty()) return {};
  return {{std::string(kAuthorization), std::string(kBearer) + token}};
}

}  // namespace rutile::transport
