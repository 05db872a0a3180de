#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "base/status.h"
#include "env/posix/event_loop.h"

namespace rutile::rpc {

// Accepts TCP connections on one address. It runs on an event loop; each function says which
// threads may call it.
class Listener final : public posix::EventLoop::Watcher {
 public:
  // Takes ownership of a connected socket. `peer` is the remote address. It runs on the loop.
  using AcceptCallback = std::function<void(int fd, std::string peer)>;

  // Receives a log message when connections cannot be accepted. It may be null.
  using Log = std::function<void(std::string_view)>;

  // Listens on `address`, which is "host:port"; port 0 picks any free port. Errors are those of
  // ExplainBindFailure. It may be called from any thread, but the loop must be running.
  static Result<std::unique_ptr<Listener>> Start(const std::string& address, posix::EventLoop& loop,
                                                 AcceptCallback on_accept, Log log = nullptr);
  // REQUIRES: Close() was called, or the loop has shut down.
  ~Listener() override;
  Listener(const Listener&) = delete;
  Listener& operator=(const Listener&) = delete;

  std::uint16_t port() const { return port_; }
  // Stops listening. Call it on the loop. Idempotent.
  void Close();

 private:
  Listener(int fd, std::uint16_t port, posix::EventLoop& loop, AcceptCallback on_accept, Log log);
  void OnEvents(std::uint32_t events) override;
  void OnShutdown() override;
  // Logs that accept() failed with the errno value `error`, and retries after a delay.
  void ScheduleRetry(int error);

  int fd_;
  const std::uint16_t port_;
  posix::EventLoop& loop_;
  const AcceptCallback on_accept_;
  const Log log_;
  int retries_ = 0;  // The number of retries scheduled so far.
  bool is_retry_scheduled_ = false;
  posix::EventLoop::WatchId watch_ = 0;
  // The destructor sets the pointer to null, so that a pending retry does nothing.
  const std::shared_ptr<Listener*> self_ = std::make_shared<Listener*>(this);
};

}  // namespace rutile::rpc
