#pragma once

#include <string>

#include "base/status.h"

namespace CLI {
class App;
}

namespace rutile::cmd {

// Applies the TOML file at `path` to the options of `command` that were not given on the command
// line. The file's keys are the option names without the leading dashes, and a value may begin with
// {here}/, which stands for the file's directory. All errors are reported together, each with its
// line and column.
Status ApplyConfigFile(const std::string& path, CLI::App& command);

// Returns the value of `key` in that file, or an empty string if it has none.
Result<std::string> ReadConfigValue(const std::string& path, const std::string& key);

}  // namespace rutile::cmd
