#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "admin/members.h"
#include "base/status.h"
#include "client/client.h"
#include "job/cluster.h"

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
// if the user gave one. A cluster that is reachable but has no leader passes. So do endpoints that
// all hang up, with a warning if the timeout is long.
//
// `flag` is the one that gave the endpoints.
Status CheckEndpointsAgree(const ClientFlags& flags, const std::string& flag = "--endpoint");

// A command's connection to the cluster that its flags select. Unlike a job, it can be opened
// without a placement leader, because it takes the cluster's id from the endpoints.
//
// Not thread-safe: used by the command's main thread.
class ClientSession final : public job::Cluster {
 public:
  // Returns kInvalidArgument if the flags are invalid, or the error of CheckEndpointsAgree().
  static Result<std::unique_ptr<ClientSession>> Open(const ClientFlags& flags);

  const ClientFlags& flags() const { return flags_; }
  admin::Members members() { return {*this, flags_.EndpointList(), flags_.allows_mixed_clusters}; }
  // Returns the id of the keyspace given by --keyspace, or nullopt if the flag is not set.
  Result<std::optional<std::uint32_t>> FindGivenKeyspace();
  // Returns the id of each endpoint's cluster, or zero if it does not respond within `limit`.
  std::vector<std::uint64_t> ReadClusterIds(Duration limit);

  // Calls the placement leader. If `is_once` is set, the call is not retried, and kDeadlineExceeded
  // means that its outcome is unknown.
  template <class Response, class Request>
  Result<Response> CallPlacement(const std::string& method, Request request, bool is_once = false) {
    return CallPlacementLeader<Response>(method, std::move(request), timeout(), is_once);
  }
  // Calls the server at `address` and returns the serialized response.
  Result<std::string> Call(const std::string& address, const std::string& method,
                           const std::string& request, Duration limit) {
    return CallAll({address}, method, request, limit).front();
  }
  // Calls one node after another until one responds, and starts with that one the next time. All
  // but the last get at most `patience`. `if_too_old` describes a node that lacks the method.
  Result<std::string> CallAny(const std::string& method, const transport::Message& request,
                              const char* if_too_old, Duration patience = Duration::max());
  // Returns the address of the node that has answered the last CallAny().
  const std::string& last_address() const { return addresses_.front(); }
  // Makes the next CallAny() try that node last.
  void SkipLastAddress();
  // Lets CallAny() use `address` in addition to the endpoints.
  void AddNodeAddress(const std::string& address);

 private:
  ClientSession(const ClientFlags& flags, std::shared_ptr<client::WatchEnvironment> environment)
      : Cluster(job::ThisProcess(), std::move(environment), flags.ToOptions().raw), flags_(flags) {}

  const ClientFlags flags_;
  std::vector<std::string> addresses_ = environment().cluster.endpoints;
};

// Registers a subcommand of `parent` that has the connection flags and --json, and that runs
// `action` with a session. `client` and `as_json` must live as long as `action`. If `as_json` is
// null, the command has no --json.
CLI::App* AddSessionCommand(CLI::App& parent, const char* name, const char* description,
                            ClientFlags* client, bool* as_json,
                            std::function<Status(ClientSession&)> action, int* exit_code);

// The same for a struct of flags that has the fields `client` and `as_json`.
template <class Flags>
CLI::App* AddSessionCommand(CLI::App& parent, const char* name, const char* description,
                            const std::shared_ptr<Flags>& flags,
                            Status (*action)(const Flags&, ClientSession&), int* exit_code) {
  return AddSessionCommand(
      parent, name, description, &flags->client, &flags->as_json,
      [flags, action](ClientSession& session) { return action(*flags, session); }, exit_code);
}

// Opens a client. If the flags name a keyspace, this looks it up and scopes the client to it.
Result<std::unique_ptr<client::Client>> OpenClient(const ClientFlags& flags,
                                                   client::ClientOptions options);

}  // namespace rutile::cmd
