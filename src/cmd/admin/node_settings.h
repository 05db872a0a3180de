#pragma once

#include <map>
#include <string>

#include "base/status.h"
#include "cmd/client_session.h"
#include "proto/rutile/operator.pb.h"

namespace rutile::cmd {

// Returns the settings of each node that responds, by node name, and warns about the other nodes.
Result<std::map<std::string, GetSettingsResponse>> FetchNodeSettings(ClientSession& session);

}  // namespace rutile::cmd
