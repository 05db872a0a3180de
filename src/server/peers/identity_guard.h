#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>

#include "base/diagnostics/log.h"
#include "base/mutex.h"
#include "base/status.h"
#include "env/posix/thread_executor.h"
#include "node/bootstrap/cluster_conflicts.h"
#include "node/bootstrap/run_registry.h"
#include "node/node.h"
#include "rpc/dispatch/methods.h"
#include "rpc/peer/peer_transport.h"
#include "server/bootstrap/identify_client.h"
#include "server/bootstrap/own_cluster.h"
#include "server/server_options.h"

namespace rutile::server {

// Guards the identity of a running node; see docs/internals/identity.md.
//
// It keeps the node's run history on disk and has the peer transport exchange it. When another node
// rejects this one's messages, it sends that node an Identify request: a node of another cluster is
// reported as a conflict, and one that has seen a later state of this store ends the process. It
// also serves the Identify requests of other nodes.
//
// Disk writes and outgoing requests run on its own thread. It must outlive the transport.
class IdentityGuard {
 public:
  // `on_stale_copy` runs on the guard's thread, and must end the process.
  static Result<std::unique_ptr<IdentityGuard>> Open(
      const ClusterFinder& finder, const ServerOptions& options, const node::Identity& identity,
      std::function<void(const Status&)> on_stale_copy);

  // Installs the guard's callbacks in the options of the peer transport.
  void Configure(rpc::PeerTransportOptions* transport);
  // Begins a run. Call it after the node has been opened, and before it is started.
  void Start(node::Node& node);
  // REQUIRES: Start() has been called.
  void Register(rpc::Methods* methods);
  // Saves the record a last time. Call it before the node stops. Idempotent.
  void Stop();

  // These two are thread-safe. The run advances only while the log is written, so that an
  // idle node does not write to its disk.
  void RecordLogWrite() { has_written_.store(true, std::memory_order_relaxed); }
  bool has_random_id() const { return runs_.has_random_id(); }

 private:
  IdentityGuard(const ClusterFinder& finder, node::Identity identity, node::RunRecord record,
                std::function<void(const Status&)> on_stale_copy);

  void Tick();
  void Save();
  void IdentifySuspects();
  void Describe(const IdentifyRequest& request, IdentifyResponse* response) const;
  node::StoreUse UseOf(StoreId store, std::uint64_t directory) const;

  Logger& logger_;
  const node::Identity identity_;
  const std::function<void(const Status&)> on_stale_copy_;
  IdentifyResponse description_;  // The part of every response that never changes.
  node::Node* node_ = nullptr;
  node::RunRegistry runs_;
  node::ClusterConflicts conflicts_;
  std::atomic<bool> has_written_ = false;

  Mutex mutex_;
  std::set<StoreId> suspects_ GUARDED_BY(mutex_);  // The stores that rejected this node's messages.

  // Only the executor uses these two while it runs.
  IdentifyClient client_;
  bool is_save_failing_ = false;
  posix::ThreadExecutor executor_{"identity"};
};

}  // namespace rutile::server
