#include "cmd/client_session.h"

#include <fmt/core.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdio>
#include <map>
#include <thread>
#include <utility>

#include "base/trim.h"
#include "client/routing/members_request.h"
#include "cmd/commands.h"
#include "cmd/credentials.h"
#include "config/address_url.h"
#include "env/posix/posix_clock.h"
#include "env/posix/read_file.h"
#include "proto/pdpb.pb.h"
#include "server/security/secrets.h"
#include "transport/h2/listen_address.h"

namespace rutile::cmd {
namespace {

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

// Nodes hang up when the TLS flags do not match theirs, but also when they stop, so the command
// retries. If it does so for longer than the default timeout, it reports the cause at once.
void WarnIfAllHangUp(const ClientFlags& flags, const std::vector<Result<std::string>>& responses,
                     const std::string& flag) {
  const auto has_hung_up = [](const Result<std::string>& response) {
    return response.status().reason() == Reason::kHungUp;
  };
  if (flags.timeout_ms <= ClientFlags().timeout_ms || responses.empty()) return;
  if (!std::ranges::all_of(responses, has_hung_up)) return;
  PrintWarning(fmt::format("{}: {}; retrying for up to {} s", flag,
                           responses.front().status().message(), flags.timeout_ms / 1000));
}

std::uint64_t ClusterIdIn(const Result<std::string>& response) {
  pdpb::GetMembersResponse members;
  return response.ok() && members.ParseFromString(response.value()) ? members.header().cluster_id()
                                                                    : 0;
}

// A node that knows no placement leader may be cut off from the majority.
enum class Standing : std::uint8_t { kKnowsLeader, kResponds, kSilent };

Standing StandingOf(const Result<std::string>& response) {
  if (!response.ok()) return Standing::kSilent;
  pdpb::GetMembersResponse members;
  return members.ParseFromString(response.value()) && members.has_leader() ? Standing::kKnowsLeader
                                                                           : Standing::kResponds;
}

struct ProbedEndpoints {
  std::uint64_t cluster = 0;  // It is zero if no endpoint has told it.
  std::vector<std::string> best_first = {};
};

Result<ProbedEndpoints> ProbeEndpoints(ClientFlags flags, const std::string& flag) {
  constexpr Duration kEndpointTimeout = Milliseconds(500);
  const std::vector<std::string> endpoints = flags.EndpointList();
  flags.allows_mixed_clusters = true;
  RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(flags));
  const std::vector<Result<std::string>> responses = session->CallAll(
      endpoints, "/pdpb.PD/GetMembers", client::OwnMembersRequest().SerializeAsString(),
      std::min(kEndpointTimeout, session->timeout()));
  if (std::ranges::none_of(responses, &Result<std::string>::ok) &&
      !AwaitListener(flags, endpoints)) {
    return CannotConnect(endpoints, responses, flag);
  }
  WarnIfAllHangUp(flags, responses, flag);
  ProbedEndpoints probed;
  for (const Standing standing : {Standing::kKnowsLeader, Standing::kResponds, Standing::kSilent}) {
    for (std::size_t i = 0; i < responses.size(); ++i) {
      if (StandingOf(responses[i]) == standing) probed.best_first.push_back(endpoints[i]);
    }
  }
  std::map<std::uint64_t, std::string> by_cluster;
  for (std::size_t i = 0; i < responses.size(); ++i) {
    std::string& list = by_cluster[ClusterIdIn(responses[i])];
    list += (list.empty() ? "" : ",") + endpoints[i];
  }
  by_cluster.erase(0);
  if (!by_cluster.empty()) probed.cluster = by_cluster.begin()->first;
  if (by_cluster.size() < 2) return probed;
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

}  // namespace

Status CheckEndpointsAgree(const ClientFlags& flags, const std::string& flag) {
  return ProbeEndpoints(flags, flag).status();
}

Result<std::unique_ptr<client::Client>> OpenClient(const ClientFlags& flags,
                                                   client::ClientOptions options) {
  RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(flags));
  RUTILE_ASSIGN_OR_RETURN(const auto keyspace, session->FindGivenKeyspace());
  options.raw.api = options.txn.api = session->api();
  options.raw.keyspace = options.txn.keyspace = keyspace.value_or(0);
  return client::Client::Open(std::move(options));
}

void ClientFlags::AddTo(CLI::App& command) {
  const CLI::Option* const endpoint =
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
  AddCredentialsOption(command, "--credentials",
                       "File with the endpoints and the TLS files, as `rutile init` writes it",
                       endpoint, this)
      ->envname("RUTILE_CREDENTIALS");
  command
      .add_option("--tls-ca", tls.ca, "CA certificates (PEM) for verifying the nodes; enables TLS")
      ->envname("RUTILE_TLS_CA");
  command.add_option("--tls-cert", tls.cert, "Client certificate (PEM) for mutual TLS")
      ->envname("RUTILE_TLS_CERT");
  command.add_option("--tls-key", tls.key, "Private key (PEM) of the client certificate")
      ->envname("RUTILE_TLS_KEY");
  const auto read_token = [this](const std::string& path) {
    const Status status = LoadToken(path, this);
    if (!status.ok()) throw CLI::ValidationError("--token-file", std::string(status.message()));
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
  for (const std::string& address : SplitAddressList(endpoints)) {
    if (!address.empty()) list.push_back(ReplaceUrls(address));
  }
  return list;
}

client::ClientOptions ClientFlags::ToOptions() const {
  client::ClientOptions options{.endpoints = EndpointList(), .tls = tls, .token = token};
  options.raw.timeout = Milliseconds(timeout_ms);
  options.txn.timeout = Milliseconds(timeout_ms);
  // Otherwise no --timeout would be enough for a read of a large row from a slow node.
  options.raw.attempt_timeout = std::max(options.raw.attempt_timeout, options.raw.timeout / 4);
  options.txn.attempt_timeout = std::max(options.txn.attempt_timeout, options.txn.timeout / 4);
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
  ProbedEndpoints probed{.best_first = flags.EndpointList()};
  if (!flags.allows_mixed_clusters) {
    RUTILE_ASSIGN_OR_RETURN(probed, ProbeEndpoints(flags, "--endpoint"));
  }
  client::ClientOptions options = flags.ToOptions();
  options.endpoints = probed.best_first;
  if (!flags.keyspace.empty()) options.txn.api = codec::ApiVersion::kV2;
  RUTILE_ASSIGN_OR_RETURN(auto environment, job::ThisProcess().Connect(options));
  environment->cluster.known->Accept(probed.cluster);
  return std::unique_ptr<ClientSession>(new ClientSession(flags, std::move(environment)));
}

Result<std::optional<std::uint32_t>> ClientSession::FindGivenKeyspace() {
  if (flags_.keyspace.empty()) return std::optional<std::uint32_t>();
  RUTILE_ASSIGN_OR_RETURN(const std::uint32_t keyspace, FindKeyspace(flags_.keyspace));
  return std::optional(keyspace);
}

std::vector<std::uint64_t> ClientSession::ReadClusterIds(Duration limit) {
  const auto responses = CallAll(flags_.EndpointList(), "/pdpb.PD/GetMembers",
                                 client::OwnMembersRequest().SerializeAsString(), limit);
  std::vector<std::uint64_t> ids(responses.size());
  std::ranges::transform(responses, ids.begin(), ClusterIdIn);
  return ids;
}

Result<std::string> ClientSession::CallAny(const std::string& method,
                                           const transport::Message& request,
                                           const char* if_too_old, Duration patience) {
  Status error;
  for (std::size_t left = addresses_.size(); left > 0; --left) {
    Result<std::string> response = Call(addresses_.front(), method, request.SerializeAsString(),
                                        left == 1 ? timeout() : std::min(timeout(), patience));
    if (response.ok()) return response;
    if (client::IsOtherCluster(response.status())) {
      error = response.status().WithContext(addresses_.front() + " belongs to another cluster now");
    } else if (response.status().code() == Code::kUnimplemented) {
      error = Status(Code::kFailedPrecondition, addresses_.front() + " " + if_too_old);
    } else if (!client::IsOtherCluster(error)) {
      error = response.status();
    }
    SkipLastAddress();
  }
  return error;
}

void ClientSession::SkipLastAddress() { std::ranges::rotate(addresses_, addresses_.begin() + 1); }

void ClientSession::AddNodeAddress(const std::string& address) {
  if (std::ranges::count(addresses_, address) == 0) addresses_.push_back(address);
}

CLI::App* AddSessionCommand(CLI::App& parent, const char* name, const char* description,
                            ClientFlags* client, bool* as_json,
                            std::function<Status(ClientSession&)> action, int* exit_code) {
  CLI::App* command = parent.add_subcommand(name, description);
  client->AddTo(*command);
  if (as_json != nullptr) command->add_flag("--json", *as_json, "Print JSON");
  OnRun(*command, exit_code, [client, action = std::move(action)] {
    const auto session = ClientSession::Open(*client);
    return session.ok() ? action(*session.value()) : session.status();
  });
  return command;
}

}  // namespace rutile::cmd
