#pragma once

#include <atomic>
#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "api/common/admission_gate.h"
#include "api/tikv/raw_service.h"
#include "api/tikv/store_service.h"
#include "api/txn/txn_service.h"
#include "base/diagnostics/log.h"
#include "base/status.h"
#include "env/env.h"
#include "rpc/dispatch/methods.h"
#include "rpc/server/server.h"
#include "server/peers/membership.h"
#include "server/ports/port_deps.h"
#include "server/server_options.h"
#include "server/server_threads.h"
#include "transport/http/server.h"

namespace rutile::server {

// The port that clients and peers dial, with the services behind it: TiKV's and PD's gRPC APIs,
// PD's HTTP API, the web console, and Rutile's administrative calls.
//
// It opens in two steps. CreateServices() returns the node's methods, the caller adds its own, and
// Listen() serves them. It closes in two steps as well, Stop() and Close(), between which the
// caller shuts down the threads. The services live until the object is destroyed, because tasks on
// those threads may refer to them.
//
// Not thread-safe: it belongs to the thread that starts and stops the server.
class ClientPort {
 public:
  // The references outlive the object.
  ClientPort(PortDeps deps, const Membership& membership, ServerThreads& threads,
             const Clock& clock, Logger& logger)
      : deps_(std::move(deps)),
        membership_(membership),
        threads_(threads),
        clock_(clock),
        logger_(logger) {}
  ClientPort(const ClientPort&) = delete;
  ClientPort& operator=(const ClientPort&) = delete;

  // Call it once.
  rpc::Methods CreateServices(const ServerOptions& options);
  // Adds the health check to `methods` and serves them at `address`. rpc::ServerOptions
  // describes the other arguments.
  Status Listen(const std::string& address, std::size_t max_connections, rpc::Methods methods,
                std::function<Duration()> replication_time, std::function<bool()> has_large_rows);
  // Returns true between a successful Listen() and Close().
  bool is_open() const { return grpc_ != nullptr; }
  // Rejects new calls, gives running ones a few seconds, and returns when no handler runs any more.
  // REQUIRES: is_open().
  void Stop();
  void Close();
  // Ends the change feeds whose users have lost their rights. After CreateServices(), any thread
  // may call it.
  void CheckFeedAccess() const { check_feed_access_(); }
  // Applies the live settings. Any thread may call it.
  void Reconfigure(const ServerOptions& next) {
    br_log_flush_interval_ = next.br_log_flush_interval;
  }

 private:
  void CreateTikvServices(const ServerOptions& options, rpc::Methods* methods);
  void CreateBrServices(const ServerOptions& options, const rpc::ServingConfig& served,
                        rpc::Methods* methods);
  void CreatePdServices(rpc::Methods* methods);
  void CreateAdminServices(rpc::Methods* methods);

  const PortDeps deps_;
  const Membership& membership_;
  ServerThreads& threads_;
  const Clock& clock_;
  Logger& logger_;
  std::atomic<Duration> br_log_flush_interval_ = Duration();

  // Each of these may refer to those above it.
  rpc::ServerOptions server_options_;  // CreateServices() sets its limits, and Listen() the rest.
  std::unique_ptr<rpc::AdmissionGate> gate_;
  std::unique_ptr<rpc::RawService> raw_;
  std::unique_ptr<rpc::TxnService> txn_;
  std::unique_ptr<rpc::StoreService> store_;
  std::function<void()> check_feed_access_;
  std::unique_ptr<rpc::HttpServer> http_;
  std::unique_ptr<rpc::Server> grpc_;
};

}  // namespace rutile::server
