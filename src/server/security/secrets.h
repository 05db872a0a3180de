#pragma once

#include <string>
#include <vector>

#include "base/status.h"

namespace rutile::server {

// Reads the secrets in a file, one per line, skipping empty lines and lines that begin with '#'.
// Returns none if `path` is empty. Otherwise it fails with kInvalidArgument unless the file has at
// least one secret and all are valid.
Result<std::vector<std::string>> ReadSecrets(const std::string& path);

}  // namespace rutile::server
