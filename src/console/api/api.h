#pragma once

#include "console/api/sources.h"
#include "env/env.h"
#include "rpc/dispatch/methods.h"
#include "transport/http/router.h"

// The data of the web console. docs/reference/console-api.md specifies the routes.
namespace rutile::rpc::console {

// Adds the routes under /console/api/. They check no rights: that is up to the port. `sources`
// outlives the router.
void AddApiRoutes(const Sources& sources, HttpRouter& router);

// Registers the call with which other nodes gather this node's part. It runs on `executor`, whose
// tasks may take some time. The references outlive the server.
void RegisterGatherCall(const Sources& sources, Executor& executor, Methods* methods);

}  // namespace rutile::rpc::console
