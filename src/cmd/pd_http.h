#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string>

#include "base/status.h"
#include "cmd/client_session.h"

namespace rutile::cmd {

// Directs CallPdHttp() to an endpoint whose release has placement rules and labels. Returns
// kUnimplemented if all that respond are older.
Status SelectUpgradedNode(ClientSession& session);

// Sends one request to the HTTP API of a node that responds, with the session's credentials, and
// returns the JSON of its response. `target` is percent-encoded, and relative to /pd/api/v1/ unless
// it begins with a slash. Only a POST has a body. A rejection becomes an error with the node's
// reason: kNotFound for 404, and kFailedPrecondition for the other client errors.
Result<nlohmann::json> CallPdHttp(ClientSession& session, const std::string& method,
                                  const std::string& target, const std::string& body = {});

}  // namespace rutile::cmd
