#pragma once

#include <string>

#include "base/status.h"
#include "codec/api_version.h"

namespace rutile {
class ChangeAccessRequest;
}

namespace rutile::access {

// Applies `change` to the serialized `policy` and returns the new serialized policy. Returns
// kNotFound if the user, role or grant does not exist, and kInvalidArgument if the change is
// malformed, does not fit the API version, or makes the policy too large.
Result<std::string> ApplyPolicyChange(const std::string& policy, const ChangeAccessRequest& change,
                                      codec::ApiVersion api);

}  // namespace rutile::access
