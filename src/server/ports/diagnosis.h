#pragma once

#include <functional>
#include <string>

#include "env/env.h"
#include "rpc/services/methods.h"

namespace rutile::server {

// The sources of a debug bundle, apart from the node's status. They outlive the server.
struct DiagnosisDeps {
  std::function<std::string()> metrics;
  std::function<std::string()> recent_log;
  Executor& executor;  // Its tasks may block.
};

// Registers the Diagnose call, which returns this node's files for `rutile debug-bundle`: metrics,
// recent log lines, process information and, optionally, a CPU profile.
void RegisterDiagnosis(const DiagnosisDeps& deps, rpc::Methods* methods);

}  // namespace rutile::server
