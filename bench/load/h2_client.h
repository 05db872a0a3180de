#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "base/time.h"

namespace rutile::transport {
class TlsContext;
}

namespace rutile::bench {

class H2Connection;
struct H2Call;

// Receives the events of a stream opened with H2Peer::OpenStream. H2Client::Poll makes the calls.
class H2StreamEvents {
 public:
  virtual ~H2StreamEvents() = default;
  // `message` is only valid during the call.
  virtual void OnMessage(std::string_view message) = 0;
  // Called once, when the stream has ended. The stream must not be used afterwards.
  virtual void OnClosed(const Status& status) = 0;
};

// A handle to a stream. It is valid until the stream's OnClosed().
struct H2Stream {
  H2Connection* connection = nullptr;
  H2Call* call = nullptr;

  explicit operator bool() const { return call != nullptr; }
  // Queues a message. The next Poll() sends it together with everything else that is queued.
  void Send(std::string_view message) const;
};

// The callback of a unary call. `response` is only valid during the call, and is empty unless the
// status is OK.
using H2Done = std::function<void(const Status& status, std::string_view response)>;

// A pool of connections to one server, used round-robin. A connection is opened on first use and
// reopened after a failure. Calls in progress on a lost connection fail with kUnavailable.
//
// Not thread-safe: used on the thread that calls H2Client::Poll.
class H2Peer {
 public:
  H2Peer(const std::string& address, int connections, class H2Client& client);
  ~H2Peer();
  H2Peer(const H2Peer&) = delete;
  H2Peer& operator=(const H2Peer&) = delete;

  // Starts a unary call of `path` ("/package.Service/Method") with a serialized request. `path`
  // must outlive the client. `done` runs from a later Poll(), never from within Call().
  void Call(std::string_view path, std::string_view request, H2Done done);
  // Opens a bidirectional stream. `events` must stay valid until the stream is closed or the client
  // is destroyed.
  H2Stream OpenStream(std::string_view path, H2StreamEvents* events);

  const std::string& address() const { return address_; }

 private:
  H2Connection& NextConnection();

  const std::string address_;
  std::vector<std::unique_ptr<H2Connection>> connections_;
  std::size_t next_ = 0;
};

struct H2ClientOptions {
  // The number of connections per server.
  int connections = 1;
  // A unary call with no response after this time is canceled and fails with kDeadlineExceeded.
  Duration call_timeout = Seconds(5);
  // If this is set, connections use TLS.
  std::shared_ptr<const transport::TlsContext> tls = {};
  // If this is not empty, each call carries it as a bearer token.
  std::string token = {};
};

// A minimal gRPC client that needs a fraction of a gRPC library's CPU time per call.
//
// It uses nghttp2 for framing and runs an epoll loop on the caller's thread. All calls that start
// between two polls are sent in one write per connection.
//
// Not thread-safe.
class H2Client {
 public:
  explicit H2Client(const H2ClientOptions& options);
  // Closes all connections without running the callbacks of calls in progress.
  ~H2Client();
  H2Client(const H2Client&) = delete;
  H2Client& operator=(const H2Client&) = delete;

  // Returns the peer for "host:port". It lives as long as the client.
  H2Peer& To(const std::string& address);
  // Runs `task` from a Poll(), no earlier than `delay` from now.
  void RunAfter(Duration delay, std::function<void()> task);
  // Sends queued data, waits up to `max_wait` for events or timers, and runs their callbacks.
  void Poll(Duration max_wait);
  // Reads the monotonic clock.
  Instant Now() const;

  const H2ClientOptions& options() const { return options_; }

 private:
  friend class H2Connection;
  void Flush();
  void RunTimers();

  const H2ClientOptions options_;
  int epoll_ = -1;
  std::map<std::string, std::unique_ptr<H2Peer>> peers_;
  std::vector<H2Connection*> all_;
  std::vector<H2Connection*> dirty_;  // Have data to send or a failure to report.
  std::multimap<Instant, std::function<void()>> timers_;
  Instant next_expiry_ = {};  // When to check for timed-out calls next.
};

}  // namespace rutile::bench
