#pragma once

#include <functional>
#include <memory>
#include <string>

#include "base/diagnostics/log.h"
#include "base/status.h"
#include "base/time.h"
#include "server/server_options.h"
#include "server/settings/settings.h"

namespace rutile::server {

// Runs a node on a real machine: it provides the threads, the data directory, the engine and the
// network ports. Several servers may run in one process.
//
// One thread calls Start(), Stop() and the destructor.
class Server {
 public:
  // The callbacks and inputs that the enclosing process supplies.
  struct Process {
    // Runs once, on any thread, when the disk has failed. The process must then exit without
    // calling Stop().
    std::function<void(const Status&)> on_failure = {};
    // Runs once, on any thread, when the cluster has removed the node. The process should then shut
    // down gracefully.
    std::function<void()> on_removed = [] {};
    // Runs on any thread when another node has shown that the data directory is a stale copy. The
    // process must then exit without calling Stop().
    std::function<void(const Status&)> on_stale_copy = {};
    // Runs in Start() when an empty node listens but has to wait for other nodes. It may run more
    // than once.
    std::function<void()> on_waiting = [] {};
    // Sleeps for the given time, and returns false if the process should stop instead. Start()
    // calls it between retries, for example while the disk is full or the node's own host name does
    // not resolve. It must not be null.
    std::function<bool(Duration)> pause = {};
    // Returns the most recent log lines, for debug bundles and log searches. Called on any thread.
    std::function<std::string()> recent_log = [] { return std::string(); };
    std::string commit = {};  // The Git commit that the binary was built from, if it is known.
    // The audit log, which must outlive the server. If it is null, the node's logger is used.
    Logger* audit = nullptr;
    // The flags and file entries from which the options were made. They override the cluster's
    // settings.
    GivenSettings given = {};
    // Returns the setting external-storage as the configuration file now has it. It is null if
    // there is no such file, or if a flag overrides it. It runs on one thread.
    std::function<Result<std::string>()> read_external_storage = nullptr;
  };

  // Starts the node, and returns once it is listening. `logger` must outlive the server.
  static Result<std::unique_ptr<Server>> Start(const ServerOptions& options, Logger& logger,
                                               const Process& process);
  ~Server();
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;

  // Transfers leadership away, finishes the requests in progress, and flushes the engine so that a
  // restart has less to replay. Afterwards the server can only be destroyed.
  void Stop();

  const std::string& name() const;
  const std::string& address() const;  // The address to which clients connect.
  const std::string& status_address() const;
  std::string console_url() const;

 private:
  class Impl;
  explicit Server(std::unique_ptr<Impl> impl);
  std::unique_ptr<Impl> impl_;
};

}  // namespace rutile::server
