#pragma once

#include <string>

#include "rpc/server/guard.h"
#include "transport/http/server.h"

namespace rutile::rpc {

struct ConsoleLoginOptions {
  Guard& guard;          // It must outlive the service.
  bool has_tls = false;  // The cluster uses TLS.
  // Browsers share cookies among the ports of a host, so each port needs a name of its own.
  std::string cookie_suffix = {};
};

// Puts the console's paths in `service` behind TLS and a login, and adds the route
// /console/api/session. Other paths keep their authentication. See docs/operate/access.md.
//
// With TLS, no console path is served in plaintext. The static files are otherwise public. The data
// under /console/api/ needs the read right on all keys if access control is on, and otherwise a
// client certificate if the node requires one for its keys.
void ProtectConsole(const ConsoleLoginOptions& options, HttpService& service);

}  // namespace rutile::rpc
