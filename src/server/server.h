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

// A node with everything around it that the machine provides: threads, disk, engine, network.
// Several may run in one process.
class Server {
 public:
  // What a server asks of the process that it runs in.
  struct Process {
    // Runs once, on some thread, when the disk has failed: the process must then end without
    // stopping the server.
    std::function<void(const Status&)> on_failure = {};
    // Runs once, on some thread, when the cluster has removed the node: the process is to end as if
    // it was asked to.
    std::function<void()> on_removed = [] {};
    // Runs on some thread when another node has shown that the data directory is a stale copy: the
    // process must then end without stopping the server.
    std::function<void(const Status&)> on_stale_copy = {};
    // Runs in Start() when an empty node listens but has to wait for other nodes. It may run more
    // than once.
    std::function<void()> on_waiting = [] {};
    // Lets this time pass; false: the process is to end now. A server that finds its disk full
    // tries to start again after each pause, for the space may come back, and one whose own name is
    // not known yet looks it up again. Null: it does not wait.
    std::function<bool(Duration)> pause = {};
    std::function<std::string()> recent_log = [] { return std::string(); };  // Any thread.
    Logger* audit = nullptr;   // Outlives the server. Null: the node's own.
    GivenSettings given = {};  // What the options came from, beside the cluster's settings.
    SettingsParser parse_settings = {};  // Required.
  };

  // Brings the node up; returns when it listens. `logger` outlives it.
  static Result<std::unique_ptr<Server>> Start(const ServerOptions& options, Logger& logger,
                                               const Process& process);
  ~Server();
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;

  // Hands leadership over, finishes what is under way and writes out what a restart would redo.
  // After that, only destruction.
  void Stop();

  const std::string& name() const;
  const std::string& address() const;  // Where clients connect.
  const std::string& status_address() const;

 private:
  class Impl;
  explicit Server(std::unique_ptr<Impl> impl);
  std::unique_ptr<Impl> impl_;
};

}  // namespace rutile::server
