#pragma once

#include <string>
#include <vector>

#include "base/status.h"

namespace rutile::server {

// The tokens in a file, one a line, without empty lines and those that begin with '#'. None for an
// empty path; else at least one, or kInvalidArgument.
Result<std::vector<std::string>> ReadSecrets(const std::string& path);

}  // namespace rutile::server
