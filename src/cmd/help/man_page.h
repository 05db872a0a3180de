#pragma once

#include <string>

#include "cmd/help/command_info.h"

namespace rutile::cmd {

// Returns the man page of `command`, in roff.
std::string RenderManPage(const CommandInfo& command);

// Returns the name of the man page of `command`, such as "rutile-node-list".
std::string ManPageName(const CommandInfo& command);

}  // namespace rutile::cmd
