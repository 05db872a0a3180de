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

}  // namespace rutile::cmd
