#pragma once

#include <string>

#include "base/status.h"
#include "env/env.h"

namespace rutile::server {

// Returns kFailedPrecondition if a data directory that no node has used yet holds the files of
// another database, directly or in a subdirectory. It judges by their names, and changes nothing.
// `path` names the directory in the error.
Status CheckNoForeignData(FileSystem& files, const std::string& path);

}  // namespace rutile::server
