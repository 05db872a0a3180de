#pragma once

#include <set>
#include <string>

#include "base/status.h"
#include "server/server_options.h"

namespace rutile::server {

// Validates the settings against each other, and fills in the options that follow from them. It
// opens none of the files that they name. `chosen` names the settings that were given a value.
Status CompleteServerOptions(const std::set<std::string>& chosen, ServerOptions& server);

// Checks the strings that a node publishes about itself: its name, zone and addresses. Returns
// kInvalidArgument for the first that is too long, is not UTF-8 or has a control character.
Status CheckNodeNames(const ServerOptions& options);

}  // namespace rutile::server
