#pragma once

#include <cstdint>
#include <string>

namespace rutile::external::s3 {

// A source of credentials that is used only on request, because it means contacting a service
// that the operator has not named.
enum class Role : std::uint8_t { kNone, kWebIdentity, kContainer, kInstance };

// The command-line flags, or the fields of a request. An empty field leaves the choice to the
// environment and the profile.
struct Options {
  std::string endpoint = {};
  std::string region = {};
  std::string profile = {};
  Role role = Role::kNone;
};

}  // namespace rutile::external::s3
