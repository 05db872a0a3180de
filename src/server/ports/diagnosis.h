#pragma once

#include <functional>
#include <string>

#include "env/env.h"
#include "proto/rutile/operator.pb.h"
#include "rpc/dispatch/methods.h"
#include "server/ports/port_deps.h"
#include "server/server_options.h"

namespace rutile::server {

// The sources of a debug bundle, apart from the node's status. They outlive the server.
struct DiagnosisDeps {
  std::function<std::string()> metrics;
  std::function<std::string()> recent_log;
  std::function<NodeFacts()> facts;  // See CollectNodeFacts().
  Executor& executor;                // Its tasks may block.
};

// Registers the Diagnose call, which returns this node's files for `rutile debug-bundle`: metrics,
// recent log lines, process information and, optionally, a CPU profile. For `rutile doctor`, it
// returns the node's facts or its clock instead.
void RegisterDiagnosis(const DiagnosisDeps& deps, rpc::Methods* methods);

// Measures the node and its machine. It blocks for about a second on the data directory's disk.
NodeFacts CollectNodeFacts(const PortDeps& deps, const ServerOptions& options);

}  // namespace rutile::server
