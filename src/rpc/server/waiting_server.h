#pragma once

#include <memory>
#include <string>

#include "base/mutex.h"
#include "base/status.h"
#include "env/posix/event_loop.h"
#include "rpc/dispatch/methods.h"
#include "rpc/server/server.h"

namespace rutile::rpc {

class Listener;

// Listens on a node's ports while the node has no cluster yet, and tells callers why.
//
// It serves the given methods, and fails every other gRPC call with UNAVAILABLE and the reason.
// Over HTTP, /livez answers 200 and all other paths 503 with the reason. Destroying it frees the
// ports. Thread-safe.
class WaitingServer {
 public:
  // `status_listen` may be empty. `loop` must outlive the server.
  static Result<std::unique_ptr<WaitingServer>> Start(ServerOptions options,
                                                      const std::string& status_listen,
                                                      Methods methods, posix::EventLoop& loop,
                                                      std::string reason);
  ~WaitingServer();
  WaitingServer(const WaitingServer&) = delete;
  WaitingServer& operator=(const WaitingServer&) = delete;

  void SetReason(std::string reason);

 private:
  WaitingServer();
  std::string reason() const;

  mutable Mutex mutex_;
  std::string reason_ GUARDED_BY(mutex_);
  std::unique_ptr<HttpServer> http_;
  std::unique_ptr<Listener> status_listener_;
  std::unique_ptr<Server> server_;
};

}  // namespace rutile::rpc
