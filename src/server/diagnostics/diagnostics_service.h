#pragma once

#include <functional>
#include <string>

#include "env/env.h"
#include "rpc/dispatch/methods.h"

namespace rutile::server {

// The references outlive the server.
struct DiagnosticsDeps {
  std::function<std::string()> recent_log;
  std::string data_path;
  const Clock& clock;
  Executor& executor;  // Its tasks may block.
};

// Registers TiKV's Diagnostics service, from which TiDB fills CLUSTER_LOG, CLUSTER_LOAD,
// CLUSTER_HARDWARE and CLUSTER_SYSTEMINFO. All of its work runs on the executor.
void RegisterDiagnosticsService(const DiagnosticsDeps& deps, rpc::Methods* methods);

}  // namespace rutile::server
