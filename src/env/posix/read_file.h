#pragma once

#include <string>

#include "base/status.h"

namespace rutile::posix {

// All of a file that the user has named; kInvalidArgument with the path and the reason otherwise,
// also for a directory, which opens like a file.
Result<std::string> ReadFile(const std::string& path);

// The same of a text that people write, as TextLines has it: in UTF-8, and every line ends with LF.
Result<std::string> ReadText(const std::string& path);

}  // namespace rutile::posix
