#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/entry_limits.h"
#include "base/idle_memory.h"
#include "base/time.h"
#include "transport/h2/tls.h"

namespace rutile {
class TaskPool;
}  // namespace rutile

namespace rutile::rpc {

class Guard;
class HttpServer;
class ServerMetrics;
class SlowRequests;
class UnsupportedCalls;

// Configures request forwarding, with which a client sends a call through this node to another one
// that it cannot reach.
struct ForwardOptions {
  // Returns the current "host:port" of every node. It runs on any thread.
  std::function<std::vector<std::string>()> nodes = [] { return std::vector<std::string>(); };
  std::string self = {};  // This node's address.
  // The client-side TLS context. If it is null, connections to other nodes are not encrypted.
  std::shared_ptr<const transport::TlsContext> tls = {};
};

struct ServerOptions {
  // The "host:port" to listen on. Port 0 picks any free port.
  std::string listen = {};
  // The server-side TLS context. If it is null, connections are not encrypted.
  std::shared_ptr<const transport::TlsContext> tls = {};
  // The maximum size of a received message. A larger one fails with kResourceExhausted. For a
  // handler that receives messages incrementally (PartialMessageHandler), it limits each field
  // instead. The default allows 16 MiB of payload plus framing.
  std::size_t max_receive_bytes = kLargeEntryBytes + (64u << 10);
  // While this returns true, new connections accept kMessageCeilingBytes instead, and their clients
  // are told that pings may be answered late. It runs on any thread.
  std::function<bool()> has_large_rows = [] { return false; };
  // The maximum number of repeated, nested and unknown fields in one message; see
  // CheckElementCount.
  std::size_t max_request_elements = 500'000;
  // The memory quota for large requests that are being received or handled: for the whole node, and
  // the share of one connection. See RequestMemory.
  std::size_t request_bytes = 512u << 20;
  std::size_t connection_request_bytes = 64u << 20;
  // Reading from a stream pauses while it has more unsent response bytes than this.
  std::size_t stream_pause_bytes = 4u << 20;
  // A stream is aborted if it has more unsent response bytes than this.
  std::size_t stream_limit_bytes = 64u << 20;
  // A connection's new unary calls are deferred while it has `connection_unsent_bytes` of unsent
  // responses. They are also deferred while it has any and the total of all connections is at least
  // `unsent_bytes`.
  std::size_t connection_unsent_bytes = 64u << 20;
  std::size_t unsent_bytes = 512u << 20;
  // Calls that are already in progress can exceed those limits. From this total on, large responses
  // are dropped on connections that are over their own limit. At twice this total, they are dropped
  // on all connections.
  std::size_t drop_unsent_bytes = 512u << 20;
  // The total request size of the deferred calls of all connections. Further calls are rejected.
  std::size_t deferred_request_bytes = 64u << 20;
  // The maximum number of connections from clients and other nodes, or 0 for no limit. See
  // ConnectionLimit.
  std::size_t max_connections = 0;
  ForwardOptions forward = {};
  std::string cluster_id = {};  // If it is set, calls that name another cluster are rejected.
  // Receives log messages for the operator, on any thread. It may be null.
  std::function<void(std::string_view)> log = {};
  // If set, a call that has no method fails with UNAVAILABLE and this text instead of
  // UNIMPLEMENTED. It runs on any thread.
  std::function<std::string()> why_unavailable = {};
  // Returns the total time that this node has spent on large transfers to other nodes. Its growth
  // is reported as progress to the clients of large requests. It runs on any thread.
  std::function<Duration()> replication_time = [] { return Duration(); };
  // The following objects may be null. They must outlive the server and its calls.
  ServerMetrics* metrics = nullptr;
  Guard* guard = nullptr;
  SlowRequests* slow = nullptr;
  UnsupportedCalls* unsupported = nullptr;
  TaskPool* decoders = nullptr;  // It decodes the largest unary requests, instead of their loops.
  // The quota for large requests lends to it, and it covers unsent responses beyond their limit.
  IdleMemory* idle_memory = nullptr;
  // Handles the requests that are not gRPC calls. Stop it before this server is destroyed.
  HttpServer* http = nullptr;
};

// A running gRPC server.
class Server {
 public:
  virtual ~Server() = default;
  // Returns the port on which the server listens.
  virtual std::uint16_t port() const = 0;
  // Stops accepting calls, ends all streams, gives unary calls `grace` to complete and cancels the
  // rest. When it returns, no handler is running or will run. It must not be called from a handler.
  // Idempotent.
  virtual void Stop(Duration grace) = 0;
};

}  // namespace rutile::rpc
