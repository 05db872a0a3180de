#pragma once

#include "transport/http/router.h"

namespace rutile::rpc {

// Adds the routes of the web console's static files, which the build embeds from page/. Each file
// is at /console/PATH, and the document is also at /, /node and /console. The files contain no data
// of the cluster, so they need no login.
void AddConsolePages(HttpRouter& router);

}  // namespace rutile::rpc
