#pragma once

#include <string>

#include "base/status.h"
#include "codec/api_version.h"

namespace rutile {
class ChangeAccessRequest;
}

namespace rutile::access {

// The encoded policy after a change. kNotFound: the user, role or grant is not there;
// kInvalidArgument: the change makes no sense in a cluster of this version.
Result<std::string> Changed(const std::string& policy, const ChangeAccessRequest& change,
                            codec::ApiVersion api);

}  // namespace rutile::access
