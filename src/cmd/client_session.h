#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/status.h"
#include "client/client.h"
#include "client/routing/connections.h"

namespace CLI {
class App;
}

namespace rutile::cmd {

// The flags that tell a command how to reach the cluster.
struct ClientFlags {
  // A comma-separated list, from --endpoint or RUTILE_ENDPOINTS.
  std::string endpoints = "127.0.0.1:20160";
  std::int64_t timeout_ms = 10'000;
  // The defaults come from RUTILE_TLS_CA, RUTILE_TLS_CERT and RUTILE_TLS_KEY.
  client::TlsFiles tls = {};
  std::string token = {};  // The first token in `token_file`.
  std::string token_file = {};
  std::string keyspace = {};  // The keyspace name. It is empty for API version V1.
  // Skips CheckEndpointsAgree(), for commands that report mixed clusters and unreachable nodes
  // themselves.
  bool allows_mixed_clusters = false;
  // If the user chose the timeout, it also applies to waiting for a node to start listening.
  bool is_timeout_given = false;

  // Registers the connection flags on `command`. This object must outlive the parsing.
  void AddTo(CLI::App& command);
  // Registers --keyspace on `command`.
  void AddKeyspaceTo(CLI::App& command);
  // Returns the endpoints as host:port.
  std::vector<std::string> EndpointList() const;
  client::ClientOptions ToOptions() const;
};

// Fails with kFailedPrecondition if the endpoints belong to different clusters, so that a command
// never picks one at random. Endpoints that do not respond within 500 ms are ignored.
//
// Fails with kUnavailable if no endpoint accepts connections within a second, or within the timeout
// if the user gave one. A cluster that is reachable but has no leader passes.
Status CheckEndpointsAgree(const ClientFlags& flags);
// The same for endpoints that were given with `flag` instead of --endpoint.
Status CheckEndpointsAgree(const ClientFlags& flags, const std::string& flag);

// A command's connection to the cluster. It wraps a client::Client and offers blocking RPCs to the
// placement leader and to individual nodes.
//
// Not thread-safe: used by the command's main thread.
class ClientSession {
 public:
  // Returns kInvalidArgument if the flags are invalid, or the error of CheckEndpointsAgree().
  static Result<std::unique_ptr<ClientSession>> Open(const ClientFlags& flags);

  client::RawClient& client() { return client_->raw(); }
  // Returns the id of the keyspace called `name`, or kNotFound.
  Result<std::uint32_t> LookUpKeyspaceId(const std::string& name);
  // Returns the id of the keyspace given by --keyspace, or nullopt if the flag is not set.
  Result<std::optional<std::uint32_t>> FindKeyspace();
  // Switches client() to the keyspace given by --keyspace, if any. Call it before the first
  // operation, because it replaces the client.
  Status UseKeyspace();
  // Calls `method` ("/package.Service/Call") on the placement leader, which it discovers through
  // the endpoints. If `is_once` is set, the call is not retried, and kDeadlineExceeded means that
  // its outcome is unknown.
  template <class Response, class Request>
  Result<Response> CallPlacement(const std::string& method, Request request, bool is_once = false);
  // Calls `method` on the server at `address` and returns the serialized response.
  Result<std::string> Call(const std::string& address, const std::string& method,
                           const std::string& request, Duration timeout);
  // Like Call(), but calls all `addresses` concurrently, so that an unresponsive server does not
  // delay the others. The results are in the order of `addresses`.
  std::vector<Result<std::string>> CallAll(const std::vector<std::string>& addresses,
                                           const std::string& method, const std::string& request,
                                           Duration timeout);

 private:
  ClientSession(ClientFlags flags, std::unique_ptr<client::Client> client)
      : flags_(std::move(flags)) {
    SetClient(std::move(client));
  }

  void SetClient(std::unique_ptr<client::Client> client);
  Result<std::string> CallPlacementEncoded(client::PlacementCall call);

  const ClientFlags flags_;
  std::unique_ptr<client::Client> client_;
  std::optional<client::Connections> connections_;
};

template <class Response, class Request>
Result<Response> ClientSession::CallPlacement(const std::string& method, Request request,
                                              bool is_once) {
  const auto encode = [&request](std::uint64_t cluster) {
    if constexpr (requires { request.mutable_header(); }) {
      request.mutable_header()->set_cluster_id(cluster);
    }
    return request.SerializeAsString();
  };
  RUTILE_ASSIGN_OR_RETURN(
      const std::string bytes,
      CallPlacementEncoded({.method = method, .request = encode, .is_once = is_once}));
  Response response;
  if (response.ParseFromString(bytes)) return response;
  return Status(Code::kInternal, method + ": cannot parse the response");
}

// Opens a client. If the flags name a keyspace, this looks it up and scopes the client to it.
Result<std::unique_ptr<client::Client>> OpenClient(const ClientFlags& flags,
                                                   client::ClientOptions options);

}  // namespace rutile::cmd
