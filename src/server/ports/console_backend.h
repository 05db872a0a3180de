#pragma once

#include "base/diagnostics/log.h"
#include "console/api/sources.h"
#include "env/env.h"
#include "env/posix/thread_executor.h"
#include "server/diagnostics/history_recorder.h"
#include "server/ports/port_deps.h"
#include "server/settings/node_settings.h"

namespace rutile::server {

// Provides a node's data for the web console: it records the history, and connects the console's
// routes and its gRPC call with the node's components.
//
// Thread-safe. It must outlive the ports.
class ConsoleBackend {
 public:
  // The referenced components outlive the object. `files` is where the history is kept.
  ConsoleBackend(const PortDeps& deps, const NodeSettings& settings, FileSystem& files,
                 Logger& logger);

  const rpc::console::Sources& sources() const { return sources_; }
  // Registers the call with which other nodes gather this node's part.
  void Register(rpc::Methods* methods);
  // Stops recording, and answering other nodes. The history remains readable.
  void Stop();

 private:
  HistoryRecorder recorder_;
  const rpc::console::Sources sources_;
  // This thread answers other nodes. It has normal priority and never waits for the disk, because
  // the console matters most when the node is overloaded.
  posix::ThreadExecutor thread_{"console"};
};

}  // namespace rutile::server
