#pragma once

#include <string>

#include "cmd/help/command_info.h"

namespace rutile::cmd {

// Returns what `--help` prints for `command`. tools/reference.py parses the flags in it.
std::string RenderHelp(const CommandInfo& command);

}  // namespace rutile::cmd
