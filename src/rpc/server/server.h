#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/time.h"
#include "transport/h2/tls.h"

namespace rutile::rpc {

class Guard;
class HttpServer;
class ServerMetrics;
class SlowRequests;
class UnsupportedCalls;

// Of calls that clients send to one node and mean for another, which they cannot reach.
struct ForwardOptions {
  std::vector<std::string> nodes = {};  // "host:port", of the whole cluster.
  // Those of now, where nodes come and go; any thread. Null: there are no others.
  std::function<std::vector<std::string>()> current = {};
  std::string self = {};  // The one among them that this server is.
  // Of a client. Null: connections to them are not encrypted.
  std::shared_ptr<const transport::TlsContext> tls = {};
};

struct ServerOptions {
  // "host:port". Port 0 takes any that is free.
  std::string listen = {};
  // Of a server. Null: connections are not encrypted.
  std::shared_ptr<const transport::TlsContext> tls = {};
  // The largest message that is taken; a larger one is answered with kResourceExhausted. Of one
  // that is taken in parts (PartTaker), the largest field. Sixteen mebibytes of payload and some
  // room for what is around it.
  std::size_t max_receive_bytes = (16u << 20) + (64u << 10);
  // The repeated, nested and unknown fields of one message: see CheckElementCount.
  std::size_t max_request_elements = 500'000;
  // Large requests that are arriving or being served, on the node and as the share of one
  // connection: see RequestMemory.
  std::size_t request_bytes = 512u << 20;
  std::size_t connection_request_bytes = 64u << 20;
  // A stream whose client lets this much wait is not read from until that is gone.
  std::size_t stream_pause_bytes = 4u << 20;
  // A stream whose client lets this much wait is ended.
  std::size_t stream_limit_bytes = 64u << 20;
  // A connection whose client lets this much wait has its further unary calls carried out when that
  // is less. So has one that lets anything wait while all together have the other.
  std::size_t connection_unsent_bytes = 64u << 20;
  std::size_t unsent_bytes = 512u << 20;
  // Calls that are already under way can exceed those limits. From this total on, a connection that
  // is over its own limit loses each large response. At twice this total every connection does.
  std::size_t drop_unsent_bytes = 512u << 20;
  // The requests of calls that wait for that, of all clients. More are refused.
  std::size_t put_off_bytes = 64u << 20;
  // Connections at once, of clients and of other nodes (ConnectionLimit); 0: there is no limit.
  std::size_t max_connections = 0;
  ForwardOptions forward = {};
  // Gets lines for people, on any thread; may be null.
  std::function<void(std::string_view)> log = {};
  // If set, a call that has no method fails with UNAVAILABLE and this text instead of
  // UNIMPLEMENTED. It runs on any thread.
  std::function<std::string()> why_unavailable = {};
  // These outlive the server and what it has begun, and may be null.
  ServerMetrics* metrics = nullptr;
  Guard* guard = nullptr;
  SlowRequests* slow = nullptr;
  UnsupportedCalls* unsupported = nullptr;
  // Answers the requests that are not gRPC calls. Stop it before this server is destroyed.
  HttpServer* http = nullptr;
};

// A server that is listening.
class Server {
 public:
  virtual ~Server() = default;
  // The port that is listened on.
  virtual std::uint16_t port() const = 0;
  // Takes no new calls, ends streams, gives unary calls `grace` to complete and cancels the rest.
  // Returns when no handler runs or will run any more. Not from a handler. Idempotent.
  virtual void Stop(Duration grace) = 0;
};

}  // namespace rutile::rpc
