#pragma once

#include "base/status.h"
#include "server/server_options.h"

namespace rutile::server {

// Checks the strings that a node publishes about itself: its name, zone and addresses. Returns
// kInvalidArgument for the first that is too long, is not UTF-8 or has a control character.
Status CheckNodeNames(const ServerOptions& options);

}  // namespace rutile::server
