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

// How a command reaches the cluster.
struct ClientFlags {
  std::string endpoints = "127.0.0.1:20160";  // Comma-separated; env RUTILE_ENDPOINTS.
  std::int64_t timeout_ms = 10'000;
  client::TlsFiles tls = {};  // Env RUTILE_TLS_CA, RUTILE_TLS_CERT, RUTILE_TLS_KEY.
  std::string token = {};     // From the file of env RUTILE_TOKEN_FILE.
  std::string token_file = {};
  std::string keyspace = {};  // Its name; empty: the cluster is one of API version V1.
  // The command reports by itself that the endpoints belong to different clusters.
  bool allows_mixed_clusters = false;

  void AddTo(CLI::App& command);
  void AddKeyspaceTo(CLI::App& command);
  std::vector<std::string> EndpointList() const;
  client::ClientOptions ToOptions() const;
};

// Fails with kFailedPrecondition if endpoints answer for different clusters, so that a command
// never picks one by chance. Endpoints that do not answer within a moment are ignored.
Status CheckEndpointsAgree(const ClientFlags& flags);

// A client for one command, whose calls are waited for (client::Await), and calls to single nodes.
class ClientSession {
 public:
  // kInvalidArgument if the flags make no sense. Also fails as CheckEndpointsAgree does.
  static Result<std::unique_ptr<ClientSession>> Open(const ClientFlags& flags);

  client::RawClient& client() { return client_->raw(); }
  // kNotFound: there is none of that name.
  Result<std::uint32_t> IdOfKeyspace(const std::string& name);
  // The id of the flags' keyspace, if they name one.
  Result<std::optional<std::uint32_t>> FindKeyspace();
  // From then on the client's keys are those of that keyspace. Before the first operation.
  Status UseKeyspace();
  // Asks whoever leads placement, which any node of the cluster names: `method` is
  // "/package.Service/Call". Of a call that must not be repeated the outcome may be unknown:
  // kDeadlineExceeded.
  template <class Response, class Request>
  Result<Response> Ask(const std::string& method, Request request, bool is_once = false);
  // Calls `method` of the server at `address` and waits for the encoded answer.
  Result<std::string> Call(const std::string& address, const std::string& method,
                           const std::string& request, Duration timeout);
  // The same of several at once, so that one that is silent costs the others no time. In their
  // order.
  std::vector<Result<std::string>> CallAll(const std::vector<std::string>& addresses,
                                           const std::string& method, const std::string& request,
                                           Duration timeout);

 private:
  ClientSession(ClientFlags flags, std::unique_ptr<client::Client> client)
      : flags_(std::move(flags)) {
    Use(std::move(client));
  }

  void Use(std::unique_ptr<client::Client> client);
  Result<std::string> AskPlacement(client::PlacementCall call);

  const ClientFlags flags_;
  std::unique_ptr<client::Client> client_;
  std::optional<client::Connections> connections_;
};

template <class Response, class Request>
Result<Response> ClientSession::Ask(const std::string& method, Request request, bool is_once) {
  const auto encode = [&request](std::uint64_t cluster) {
    if constexpr (requires { request.mutable_header(); }) {
      request.mutable_header()->set_cluster_id(cluster);
    }
    return request.SerializeAsString();
  };
  RUTILE_ASSIGN_OR_RETURN(const std::string bytes,
                          AskPlacement({.method = method, .request = encode, .is_once = is_once}));
  Response response;
  if (response.ParseFromString(bytes)) return response;
  return Status(Code::kInternal, method + ": the answer cannot be read");
}

// A client of the flags' keyspace, if they name one, which is looked up then.
Result<std::unique_ptr<client::Client>> OpenClient(const ClientFlags& flags,
                                                   client::ClientOptions options);

}  // namespace rutile::cmd
