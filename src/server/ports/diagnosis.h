#pragma once

#include <functional>
#include <string>

#include "env/env.h"
#include "rpc/services/methods.h"

namespace rutile::server {

// What a process knows beside the status of its node. All outlive the server.
struct DiagnosisParts {
  std::function<std::string()> metrics;
  std::function<std::string()> recent_log;
  Executor& executor;  // May block.
};

// The node's part of `rutile debug-bundle`.
void RegisterDiagnosis(const DiagnosisParts& parts, rpc::Methods* methods);

}  // namespace rutile::server
