#include "cmd/client_session.h"

#include <fmt/core.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdio>
#include <map>
#include <thread>
#include <utility>

#include "base/trim.h"
#include "config/address_url.h"
#include "env/posix/posix_clock.h"
#include "env/posix/read_file.h"
#include "job/cluster.h"
#include "proto/keyspacepb.pb.h"
#include "proto/pdpb.pb.h"
#include "server/security/secrets.h"
#include "transport/h2/listen_address.h"

namespace rutile::cmd {
namespace {

void SetKeyspace(std::uint32_t keyspace, client::ClientOptions* options) {
  options->raw.api = options->txn.api = codec::ApiVersion::kV2;
  options->raw.keyspace = options->txn.keyspace = keyspace;
}

// Waits until one of `endpoints` accepts a TCP connection, and returns whether one did. Even by
// default it waits briefly, because scripts run commands right after they start a node.
bool AwaitListener(const ClientFlags& flags, const std::vector<std::string>& endpoints) {
  const posix::PosixClock clock;
  const Duration timeout = Milliseconds(flags.timeout_ms);
  const Instant start = clock.Now();
  const Duration patience = flags.is_timeout_given ? timeout : Seconds(1);
  // This limits an attempt on a host that drops packets.
  const Duration attempt =
      std::clamp<Duration>(timeout / std::ssize(endpoints), Milliseconds(1), Seconds(3));
  while (true) {
    for (const std::string& endpoint : endpoints) {
      if (transport::AcceptsConnections(endpoint, attempt)) return true;
    }
    if (clock.Now() - start >= patience) return false;
    std::this_thread::sleep_for(Milliseconds(50));
  }
}

// `failures` has the result of a call to each endpoint.
Status CannotConnect(const std::vector<std::string>& endpoints,
                     const std::vector<Result<std::string>>& failures, const std::string& flag) {
  std::string list;
  for (std::size_t i = 0; i < endpoints.size(); ++i) {
    const Status failure = failures[i].status();
    std::string_view why = failure.message();
    // The message ends with the cause, after the call and the address.
    if (const std::size_t colon = why.rfind(": "); colon != std::string_view::npos) {
      why.remove_prefix(colon + 2);
    }
    list += fmt::format("{}{} ({})", i == 0 ? "" : ", ", endpoints[i], why);
  }
  return Status(Code::kUnavailable, "cannot connect to " + list +
                                        "; check that a node is running there, or give the "
                                        "addresses of other nodes with " +
                                        flag);
}

}  // namespace

Status CheckEndpointsAgree(const ClientFlags& flags) {
  return CheckEndpointsAgree(flags, "--endpoint");
}

Status CheckEndpointsAgree(const ClientFlags& flags, const std::string& flag) {
  constexpr Duration kEndpointTimeout = Milliseconds(500);
  const std::vector<std::string> endpoints = flags.EndpointList();
  ClientFlags unchecked = flags;
  unchecked.allows_mixed_clusters = true;
  RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(unchecked));
  const std::vector<Result<std::string>> responses =
      session->CallAll(endpoints, "/pdpb.PD/GetMembers", {},
                       std::min(kEndpointTimeout, Milliseconds(flags.timeout_ms)));
  if (std::ranges::none_of(responses, &Result<std::string>::ok)) {
    return AwaitListener(flags, endpoints) ? Status() : CannotConnect(endpoints, responses, flag);
  }
  std::map<std::uint64_t, std::string> by_cluster;
  for (std::size_t i = 0; i < responses.size(); ++i) {
    pdpb::GetMembersResponse members;
    if (!responses[i].ok() || !members.ParseFromString(responses[i].value())) continue;
    std::string& list = by_cluster[members.header().cluster_id()];
    list += (list.empty() ? "" : ",") + endpoints[i];
  }
  by_cluster.erase(0);
  if (by_cluster.size() < 2) return {};
  std::string groups;
  for (const auto& [cluster, list] : by_cluster) {
    groups += fmt::format("{}{} to cluster {}", groups.empty() ? "" : ", ", list, cluster);
  }
  return Status(
      Code::kFailedPrecondition,
      "the endpoints belong to different clusters (" + groups +
          "); pass only the endpoints of one cluster. If they should form one cluster, run `rutile "
          "status` with the endpoints of either for the steps to resolve the conflict");
}

Result<std::unique_ptr<client::Client>> OpenClient(const ClientFlags& flags,
                                                   client::ClientOptions options) {
  if (flags.keyspace.empty()) {
    RUTILE_RETURN_IF_ERROR(CheckEndpointsAgree(flags));
  } else {
    RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(flags));
    RUTILE_ASSIGN_OR_RETURN(const std::optional<std::uint32_t> keyspace, session->FindKeyspace());
    SetKeyspace(*keyspace, &options);
  }
  return client::Client::Open(std::move(options));
}

void ClientFlags::AddTo(CLI::App& command) {
  command
      .add_option("--endpoint,--endpoints", endpoints,
                  "Comma-separated addresses of any nodes of the cluster, as host:port or URLs")
      ->envname("RUTILE_ENDPOINTS")
      ->capture_default_str();
  command
      .add_option("--timeout-ms", timeout_ms,
                  "Timeout for the command, or for each request of a long-running one")
      ->check(CLI::PositiveNumber)
      ->each([this](const std::string& /*value*/) { is_timeout_given = true; })
      ->envname("RUTILE_TIMEOUT_MS")
      ->capture_default_str();
  command
      .add_option("--tls-ca", tls.ca, "CA certificates (PEM) for verifying the nodes; enables TLS")
      ->envname("RUTILE_TLS_CA");
  command.add_option("--tls-cert", tls.cert, "Client certificate (PEM) for mutual TLS")
      ->envname("RUTILE_TLS_CERT");
  command.add_option("--tls-key", tls.key, "Private key (PEM) of the client certificate")
      ->envname("RUTILE_TLS_KEY");
  const auto read_token = [this](const std::string& path) {
    const Result<std::vector<std::string>> tokens = server::ReadSecrets(path);
    if (!tokens.ok())
      throw CLI::ValidationError("--token-file", std::string(tokens.status().message()));
    if (!tokens.value().empty()) token = tokens.value().front();
    token_file = path;
  };
  command
      .add_option_function<std::string>(
          "--token-file", read_token, "File containing a user's access token or the cluster secret")
      ->envname("RUTILE_TOKEN_FILE");
}

void ClientFlags::AddKeyspaceTo(CLI::App& command) {
  command.add_option("--keyspace", keyspace, "Keyspace to use (API version v2 only)");
}

std::vector<std::string> ClientFlags::EndpointList() const {
  std::vector<std::string> list;
  std::size_t begin = 0;
  while (begin <= endpoints.size()) {
    const std::size_t end = std::min(endpoints.find(',', begin), endpoints.size());
    // Allow spaces after the commas.
    const std::string_view endpoint = Trim(std::string_view(endpoints).substr(begin, end - begin));
    if (!endpoint.empty()) list.push_back(ReplaceUrls(endpoint));
    begin = end + 1;
  }
  return list;
}

client::ClientOptions ClientFlags::ToOptions() const {
  client::ClientOptions options{.endpoints = EndpointList(), .tls = tls, .token = token};
  options.raw.timeout = Milliseconds(timeout_ms);
  options.txn.timeout = Milliseconds(timeout_ms);
  options.on_note = [](const std::string& line) { std::fprintf(stderr, "%s\n", line.c_str()); };
  if (!posix::IsRegularFile(token_file)) return options;
  options.reload_token = [path = token_file]() -> Result<std::string> {
    RUTILE_ASSIGN_OR_RETURN(const std::vector<std::string> tokens, server::ReadSecrets(path));
    return tokens.front();
  };
  return options;
}

Result<std::unique_ptr<ClientSession>> ClientSession::Open(const ClientFlags& flags) {
  RUTILE_RETURN_IF_ERROR(RejectUrlPaths("--endpoint", flags.endpoints));
  if (flags.tls.empty()) {
    RUTILE_RETURN_IF_ERROR(RejectHttps("--endpoint", flags.endpoints, "--tls-ca"));
  }
  if (!flags.allows_mixed_clusters) RUTILE_RETURN_IF_ERROR(CheckEndpointsAgree(flags));
  Result<std::unique_ptr<client::Client>> client = client::Client::Open(flags.ToOptions());
  if (!client.ok()) return client.status();
  return std::unique_ptr<ClientSession>(new ClientSession(flags, std::move(client).value()));
}

void ClientSession::SetClient(std::unique_ptr<client::Client> client) {
  // The connections use the client's channels, so they must be destroyed first.
  connections_.reset();
  client_ = std::move(client);
  connections_.emplace(client_->connect());
}

Result<std::optional<std::uint32_t>> ClientSession::FindKeyspace() {
  if (flags_.keyspace.empty()) return std::optional<std::uint32_t>();
  RUTILE_ASSIGN_OR_RETURN(const std::uint32_t id, LookUpKeyspaceId(flags_.keyspace));
  return std::optional<std::uint32_t>(id);
}

Result<std::uint32_t> ClientSession::LookUpKeyspaceId(const std::string& name) {
  keyspacepb::LoadKeyspaceRequest request;
  request.set_name(name);
  RUTILE_ASSIGN_OR_RETURN(const auto response,
                          CallPlacement<keyspacepb::LoadKeyspaceResponse>(
                              "/keyspacepb.Keyspace/LoadKeyspace", std::move(request)));
  if (response.header().has_error()) {
    return Status(Code::kNotFound, response.header().error().message());
  }
  return response.keyspace().id();
}

Status ClientSession::UseKeyspace() {
  RUTILE_ASSIGN_OR_RETURN(const std::optional<std::uint32_t> keyspace, FindKeyspace());
  if (!keyspace) return {};
  client::ClientOptions options = flags_.ToOptions();
  SetKeyspace(*keyspace, &options);
  RUTILE_ASSIGN_OR_RETURN(auto client, client::Client::Open(std::move(options)));
  SetClient(std::move(client));
  return {};
}

Result<std::string> ClientSession::CallPlacementEncoded(client::PlacementCall call) {
  call.timeout = Milliseconds(flags_.timeout_ms);
  return client::Await(*client_, &client::Client::CallPlacement, std::move(call));
}

Result<std::string> ClientSession::Call(const std::string& address, const std::string& method,
                                        const std::string& request, Duration timeout) {
  return CallAll({address}, method, request, timeout).front();
}

std::vector<Result<std::string>> ClientSession::CallAll(const std::vector<std::string>& addresses,
                                                        const std::string& method,
                                                        const std::string& request,
                                                        Duration timeout) {
  return job::Cluster::CallAll(job::ThisProcess(), *connections_, addresses, method, request,
                               timeout);
}

}  // namespace rutile::cmd
