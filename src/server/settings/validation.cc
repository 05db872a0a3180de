#include "server/settings/validation.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "base/host_port.h"
#include "base/printable.h"
#include "config/address_url.h"
#include "server/bootstrap/own_cluster.h"

namespace rutile::server {
namespace {

// Derives the tick, the lease and the period in which followers reject votes from the election
// timeout, which is the only one of them that an operator sets.
void SetRaftTimeouts(Duration election_timeout, store::ReplicaOptions* replica) {
  replica->tick = election_timeout / replica->election_ticks;
  replica->vote_refusal = election_timeout * 9 / 10;
  replica->lease = election_timeout * 8 / 10;
}

// The largest write must fit alongside other writes, or it would be rejected forever.
std::size_t MinLogMemory(const store::ReplicaOptions& replica) {
  return 4 * replica.max_entry_bytes;
}

Status CheckLogMemory(const store::ReplicaOptions& replica) {
  const std::size_t minimum = MinLogMemory(replica);
  if (replica.log_memory_bytes >= minimum) return {};
  return Status(
      Code::kInvalidArgument,
      fmt::format(
          "--log-memory-bytes {}: must be at least four times --max-entry-bytes, that is {}",
          replica.log_memory_bytes, minimum));
}

// Checks the syntax of an address before anything is created on disk. An empty address selects the
// default.
Status CheckAddress(const char* flag, const std::string& address) {
  if (address.empty()) return {};
  return ParseHostPort(address).status().WithContext(flag);
}

Status ReplaceAddressUrls(ServerOptions* server) {
  for (const auto& [flag, list] :
       {std::pair("--listen", &server->listen), std::pair("--advertise", &server->advertise),
        std::pair("--status-listen", &server->status_listen), std::pair("--join", &server->join),
        std::pair("--cluster", &server->cluster)}) {
    if (server->tls.empty()) RUTILE_RETURN_IF_ERROR(RejectHttps(flag, *list, "--tls-cert"));
    RUTILE_RETURN_IF_ERROR(RejectUrlPaths(flag, *list));
    *list = ReplaceUrls(*list);
  }
  return {};
}

// Returns true for an address that binds all interfaces or any port, which other hosts cannot dial.
bool IsWildcard(const HostPort& address) {
  const std::string& host = address.host;
  return host == "0.0.0.0" || host == "::" || host == "*" || host == "0" || address.port == 0;
}

Status CheckAdvertised(const std::string& flag, const std::string& address) {
  RUTILE_ASSIGN_OR_RETURN(const HostPort parsed, ParseHostPort(address));
  if (IsWildcard(parsed)) {
    return Status(Code::kInvalidArgument,
                  flag + " " + address +
                      ": clients and peers cannot dial a wildcard address; give a host and port at "
                      "which they can reach this node");
  }
  return {};
}

// Fills in the default listen and advertise addresses, and checks that the advertised ones can be
// dialed. `cluster` is null for a standalone node.
Status CompleteAddresses(const node::ClusterSpec* cluster, ServerOptions* server) {
  if (!server->advertise.empty()) {
    RUTILE_RETURN_IF_ERROR(CheckAddress("--advertise", server->advertise));
    RUTILE_RETURN_IF_ERROR(CheckAdvertised("--advertise", server->advertise));
  }
  if (cluster == nullptr) {
    if (server->listen.empty()) server->listen = "127.0.0.1:20160";
    if (!server->advertise.empty()) return {};
    RUTILE_ASSIGN_OR_RETURN(const HostPort listen, ParseHostPort(server->listen));
    if (IsWildcard(listen)) {
      return Status(Code::kInvalidArgument,
                    "--listen " + server->listen +
                        ": clients cannot dial a wildcard address; give the address at which they "
                        "can reach this node with --advertise host:port");
    }
    server->advertise = server->listen;
    return {};
  }
  for (const placement::Member& member : cluster->members) {
    RUTILE_RETURN_IF_ERROR(CheckAdvertised("--cluster " + member.name + " =", member.address));
  }
  const std::string& listed = cluster->Find(server->name)->address;
  if (!server->advertise.empty() && server->advertise != listed) {
    return Status(Code::kInvalidArgument, "--advertise " + server->advertise +
                                              ": --cluster lists this node at " + listed +
                                              ", which is what clients and peers dial");
  }
  server->advertise = listed;
  if (server->listen.empty()) server->listen = listed;
  return {};
}

// The client port and the status port must differ.
Status CheckPorts(const ServerOptions& server) {
  if (server.listen.empty() || server.listen != server.status_listen) return {};
  return Status(Code::kInvalidArgument,
                "--status-listen " + server.status_listen +
                    ": --listen already uses this address; give another port");
}

Status CheckHasSecret(const ServerOptions& server) {
  if (server.access_control == rpc::AccessControl::kOff || !server.secret_file.empty()) return {};
  return Status(Code::kInvalidArgument,
                fmt::format("--access-control {}: nodes authenticate each other with a shared "
                            "secret; give every node the same --secret-file",
                            server.access_control == rpc::AccessControl::kOn ? "on" : "audit"));
}

Status CompleteLabels(ServerOptions& server) {
  Result<placement::Labels> labels = placement::ParseLabels(server.label_list);
  if (!labels.ok()) return labels.status().WithContext("--label");
  server.labels = std::move(labels).value();
  if (server.zone.empty()) return {};
  // An existing node may have a zone that CheckNodeNames() rejects.
  const std::string zone = Printable(server.zone);
  if (server.labels.try_emplace(placement::kZoneLabel, zone).first->second != zone) {
    return Status(Code::kInvalidArgument, "--zone and --label name different zones; give only one");
  }
  if (server.labels.size() <= placement::kMaxLabels) return {};
  return Status(Code::kInvalidArgument,
                fmt::format("--label: a node has at most {} labels, including its zone",
                            placement::kMaxLabels));
}

}  // namespace

Status CompleteServerOptions(const std::set<std::string>& chosen, ServerOptions& server) {
  RUTILE_RETURN_IF_ERROR(CheckHasSecret(server));
  RUTILE_RETURN_IF_ERROR(CompleteLabels(server));
  SetRaftTimeouts(server.election_timeout, &server.replica);
  if (!chosen.contains("log-memory-bytes")) {
    server.replica.log_memory_bytes =
        std::max(server.replica.log_memory_bytes, MinLogMemory(server.replica));
  }
  RUTILE_RETURN_IF_ERROR(CheckLogMemory(server.replica));
  if (server.data.empty()) return Status(Code::kInvalidArgument, "--data: no directory given");
  RUTILE_RETURN_IF_ERROR(ReplaceAddressUrls(&server));
  RUTILE_RETURN_IF_ERROR(CheckAddress("--listen", server.listen));
  RUTILE_RETURN_IF_ERROR(CheckAddress("--status-listen", server.status_listen));
  RUTILE_RETURN_IF_ERROR(CheckPorts(server));
  server.is_api_given = chosen.contains("api-version");
  if (!server.join.empty() && !server.cluster.empty()) {
    return Status(Code::kInvalidArgument,
                  "--join cannot be combined with --cluster, which creates a new cluster; a "
                  "joining node needs no member list");
  }
  for (const std::string& address : SplitAddressList(server.join)) {
    RUTILE_RETURN_IF_ERROR(ParseHostPort(address).status().WithContext("--join"));
  }
  if (!server.join.empty() || (server.cluster.empty() && HasKnownPeers(server.data))) {
    if (!chosen.contains("name")) server.name.clear();
    if (server.advertise.empty()) return {};
    RUTILE_RETURN_IF_ERROR(CheckAddress("--advertise", server.advertise));
    return CheckAdvertised("--advertise", server.advertise);
  }
  if (server.cluster.empty()) return CompleteAddresses(nullptr, &server);
  RUTILE_ASSIGN_OR_RETURN(
      const node::ClusterSpec cluster,
      node::ClusterSpec::Parse(server.cluster, server.cluster_token, server.replicas, server.api));
  if (cluster.Find(server.name) == nullptr) {
    return Status(Code::kInvalidArgument,
                  "--name " + server.name + ": --cluster has no node of that name");
  }
  return CompleteAddresses(&cluster, &server);
}

Status CheckNodeNames(const ServerOptions& options) {
  RUTILE_RETURN_IF_ERROR(CheckPrintable("--name", options.name));
  RUTILE_RETURN_IF_ERROR(CheckPrintable("--zone", options.zone));
  RUTILE_RETURN_IF_ERROR(CheckPrintable("--listen", options.listen, kMaxAddressBytes));
  RUTILE_RETURN_IF_ERROR(CheckPrintable("--advertise", options.advertise, kMaxAddressBytes));
  for (const std::string& address : SplitAddressList(options.join)) {
    RUTILE_RETURN_IF_ERROR(CheckPrintable("--join", address, kMaxAddressBytes));
  }
  return CheckPrintable("--status-listen", options.status_listen, kMaxAddressBytes);
}

}  // namespace rutile::server
