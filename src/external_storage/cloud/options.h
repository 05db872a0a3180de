#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <string>

#include "base/status.h"

namespace rutile::external {

// A source of credentials that is used only on request, because it means contacting a service
// that the operator has not named.
enum class Role : std::uint8_t { kNone, kWebIdentity, kContainer, kInstance };

inline const std::map<std::string, Role>& RolesByName() {
  static const std::map<std::string, Role> roles = {{"web-identity", Role::kWebIdentity},
                                                    {"container", Role::kContainer},
                                                    {"instance", Role::kInstance}};
  return roles;
}

// Decides how long a call outlasts an outage. By default, that is about seven seconds.
struct Patience {
  // If this is set, the call goes on for about five minutes. It asks each second with the last
  // error, and gives up if the answer is false. Any thread may ask.
  std::function<bool(const Status&)> keeps_waiting = nullptr;
  // Unless this is set, an endpoint that has never responded counts as mistyped, not as an outage.
  bool is_endpoint_known = false;
  // If it is not null, even transfers are canceled once this is false. It outlives the storage.
  const std::atomic<bool>* is_wanted = nullptr;
};

// The command-line flags, or the fields of a request. An empty field leaves the choice to the
// environment and the profile. Only S3 has regions and profiles.
struct Options {
  std::string endpoint = {};
  std::string region = {};
  std::string profile = {};
  Role role = Role::kNone;
  Patience patience = {};
};

}  // namespace rutile::external
