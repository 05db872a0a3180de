#pragma once

#include <atomic>
#include <condition_variable>
#include <cstddef>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <utility>

#include "base/quota.h"
#include "base/status.h"
#include "rpc/dispatch/connection_flags.h"
#include "rpc/dispatch/methods.h"
#include "rpc/server/connection_limit.h"
#include "rpc/server/forwarder.h"
#include "rpc/server/request_memory.h"
#include "rpc/server/server.h"
#include "transport/h2/h2_connection.h"

namespace rutile::rpc {

inline Status ServerIsStopping() { return Status(Code::kUnavailable, "the server is stopping"); }

// Counts the unary calls that have not been answered yet, so that a stopping server can wait for
// them. Thread-safe.
class OpenCalls {
 public:
  void Add() {
    const std::lock_guard lock(mutex_);
    ++count_;
  }
  void Remove() {
    const std::lock_guard lock(mutex_);
    if (--count_ == 0) empty_.notify_all();
  }
  void WaitUntilEmpty(Duration timeout) {
    std::unique_lock lock(mutex_);
    empty_.wait_for(lock, timeout, [this] { return count_ == 0; });
  }

 private:
  std::mutex mutex_;
  std::condition_variable empty_;
  std::size_t count_ = 0;  // Guarded by mutex_.
};

// The state that all connections of one server share, across its event loops. It lives until the
// server has stopped.
struct ServerShared {
  ServerShared(const ServerOptions& options_in, Methods methods_in)
      : options(options_in),
        methods(std::move(methods_in)),
        connections(options.max_connections, options.log, options.metrics),
        unsent(std::make_shared<MemoryQuota>(options.unsent_bytes)),
        deferred_requests(options.deferred_request_bytes),
        requests(std::make_shared<MemoryQuota>(options.request_bytes)) {}

  const ServerOptions options;
  const Methods methods;
  OpenCalls calls;
  ConnectionLimit connections;
  const std::shared_ptr<MemoryQuota> unsent;    // Responses that clients have not read yet.
  MemoryQuota deferred_requests;                // The requests of deferred calls.
  const std::shared_ptr<MemoryQuota> requests;  // See RequestMemory.
  std::atomic<bool> stopping{false};
  // Passes a socket to the loop for heartbeats. It is null if the server has none.
  std::function<void(transport::AcceptedSocket)> move_heartbeats;
};

class ServerStream;

// An incoming connection from a client or another node.
//
// It creates a ServerStream for each call, and applies backpressure: while too many response bytes
// are unsent, new unary calls are deferred, and they run in order as the client reads.
//
// Not thread-safe: used only by the owner of its event loop.
class ServerConnection final : public transport::H2Connection {
 public:
  using LostCallback = std::function<void(const std::shared_ptr<ServerConnection>& connection)>;

  // `forwarder` must belong to the same loop and outlive the connection. `lost` is called when the
  // connection has closed.
  ServerConnection(ServerShared& shared, Forwarder& forwarder, posix::EventLoop& loop,
                   ConnectionLimit::Admission admission, LostCallback lost,
                   bool carries_heartbeats = false);

  // Starts to serve the socket `fd`.
  void Begin(int fd, std::string peer);
  // Closes the connection unless it has a call in a few seconds.
  void CloseIfUnused();
  // Ends calls because the server is stopping: streams always, and unary calls only if `abandon` is
  // set.
  void StopCalls(bool abandon);

  ServerShared& shared() { return shared_; }
  Forwarder& forwarder() { return forwarder_; }
  // Returns whether the connection occupies a reserved slot of the ConnectionLimit, so that it
  // serves only nodes and operators' tools.
  bool is_nodes_only() const { return admission_ == ConnectionLimit::Admission::kNodesOnly; }

  // Returns whether another unary call may run now. It may not while many response bytes are
  // unsent, because the size of its response is unknown in advance.
  bool CanRunCall() const;
  // Returns whether a response of `bytes` may be queued. If not, it must be dropped to protect the
  // node's memory.
  bool MayQueue(std::size_t bytes) const;
  const std::shared_ptr<RequestMemory>& request_memory() const { return request_memory_; }
  const std::shared_ptr<ConnectionFlags>& flags() const { return flags_; }
  // Runs the call of `stream` later, when CanRunCall() allows it.
  void Defer(std::weak_ptr<ServerStream> stream) { deferred_.push_back(std::move(stream)); }
  // Reports the node's replication time to the client as long as the result is held.
  std::shared_ptr<void> ReportReplication(std::size_t request_bytes);

 private:
  void ScheduleReplicationReport();
  std::shared_ptr<transport::H2Stream> OnStream() override;
  void OnHttp1(transport::AcceptedSocket socket) override;
  void OnHeartbeatConnection(transport::AcceptedSocket socket) override;
  void OnFlushed() override;
  void OnLost(const Status& why) override;

  ServerShared& shared_;
  Forwarder& forwarder_;
  const ConnectionLimit::Admission admission_;
  const LostCallback on_lost_;
  const std::shared_ptr<RequestMemory> request_memory_;
  const std::shared_ptr<ConnectionFlags> flags_ = std::make_shared<ConnectionFlags>(0);
  std::deque<std::weak_ptr<ServerStream>> deferred_;  // Oldest first.
  // The replication time at the last report. The calls that get reports share it, and it is null
  // unless a report is scheduled.
  std::shared_ptr<Duration> reported_replication_;
  Duration replication_budget_ = {};  // How much more time those calls can account for.
  // The socket has moved to another owner, together with its slot in the connection limit.
  bool is_released_ = false;
};

}  // namespace rutile::rpc
