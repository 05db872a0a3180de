#include "cmd/cluster/node_status.h"

#include <fmt/core.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <nlohmann/json.hpp>
#include <utility>

#include "base/json.h"
#include "client/routing/placement_client.h"
#include "cmd/commands.h"
#include "proto/rutile/node.pb.h"

namespace rutile::cmd {
namespace {

// The extra timeout per replica when a node has to list all of its replicas.
constexpr Duration kTimeToListReplica = Microseconds(500);

// Turns the status of a node that is not a member of `cluster` into an error.
void MarkIfForeign(std::uint64_t cluster, MemberResponse* response) {
  response->is_foreign = client::IsOtherCluster(response->status.status());
  if (!response->status.ok()) return;
  const auto found =
      ParseJson<nlohmann::json>(response->status.value()).value("cluster_id", cluster);
  if (found == cluster) return;
  response->is_foreign = true;
  response->status =
      Status(Code::kFailedPrecondition,
             fmt::format("it belongs to another cluster ({}), not to cluster {}", found, cluster));
}

// Turns the status into an error if it came from another store. A store that is being replaced
// shares its address with its successor.
void MarkIfSuccessor(MemberResponse* response) {
  if (!response->status.ok()) return;
  const auto found =
      ParseJson<nlohmann::json>(response->status.value()).value("store_id", response->store);
  if (found == response->store) return;
  response->is_leaving = true;
  response->status = Status(Code::kUnavailable, fmt::format("store {} has its address now", found));
}

// Appends the endpoints that are not among `responses` and belong to another cluster.
void AddForeignEndpoints(std::uint64_t cluster, const std::vector<std::string>& endpoints,
                         const std::vector<Result<std::string>>& statuses,
                         std::vector<MemberResponse>* responses) {
  for (std::size_t i = 0; i < endpoints.size(); ++i) {
    if (!statuses[i].ok() ||
        std::ranges::count(*responses, endpoints[i], &MemberResponse::address) > 0)
      continue;
    MemberResponse response{
        .name = ParseJson<nlohmann::json>(statuses[i].value()).value("name", ""),
        .address = endpoints[i],
        .status = statuses[i]};
    MarkIfForeign(cluster, &response);
    if (response.is_foreign) responses->push_back(std::move(response));
  }
}

}  // namespace

bool IsUnreachable(const Status& error) {
  // The answer of a node that waits for its peers quotes their errors, but does not end with one.
  for (const int number : {ECONNREFUSED, EHOSTUNREACH, ENETUNREACH, ETIMEDOUT}) {
    if (error.message().ends_with(std::strerror(number))) return true;
  }
  return error.code() == Code::kDeadlineExceeded;
}

std::vector<Result<std::string>> FetchNodeStatuses(ClientSession& session,
                                                   const std::vector<std::string>& addresses,
                                                   Duration timeout, node::StatusScope scope) {
  rutile::StatusRequest request;
  request.set_brief(scope.is_brief);
  request.set_region_id(scope.region.value());
  std::vector<Result<std::string>> responses =
      session.CallAll(addresses, "/rutile.Node/Status", request.SerializeAsString(), timeout);
  for (std::size_t i = 0; i < responses.size(); ++i) {
    if (client::IsOtherCluster(responses[i].status())) {
      responses[i] =
          responses[i].status().WithContext(addresses[i] + " belongs to another cluster");
    }
    if (!responses[i].ok()) continue;
    rutile::StatusResponse status_response;
    const bool is_status = status_response.ParseFromString(responses[i].value()) &&
                           ParseJson<nlohmann::json>(status_response.json()).is_object();
    if (is_status) {
      responses[i] = std::move(*status_response.mutable_json());
    } else {
      responses[i] =
          Status(Code::kCorruption, addresses[i] + ": the response is not a node status");
    }
  }
  return responses;
}

Result<std::vector<MemberResponse>> FetchMemberStatuses(ClientSession& session, Duration timeout,
                                                        node::StatusScope scope) {
  Status last(Code::kInvalidArgument, "--endpoint: no address given");
  const std::vector<std::string> endpoints = session.flags().EndpointList();
  const std::vector<Result<std::string>> brief =
      FetchNodeStatuses(session, endpoints, timeout, {.is_brief = true});
  for (const Result<std::string>& first : brief) {
    if (!first.ok()) {
      // A node that is starting or denies access says more than one that is down.
      if (!IsUnreachable(first.status()) || &first == &brief.front()) last = first.status();
      continue;
    }
    const nlohmann::json status = ParseJson<nlohmann::json>(first.value());
    const nlohmann::json& members = status["members"];
    if (!scope.is_brief && status.contains("unlisted")) {
      timeout += kTimeToListReplica * status["unlisted"]["replicas"].get<Duration::rep>();
    }
    std::vector<std::string> addresses;
    for (const auto& member : members) addresses.push_back(member["address"]);
    std::vector<Result<std::string>> statuses =
        FetchNodeStatuses(session, addresses, timeout, scope);
    std::vector<MemberResponse> responses;
    for (std::size_t i = 0; i < statuses.size(); ++i) {
      responses.push_back({.name = members[i]["name"],
                           .address = addresses[i],
                           .store = members[i]["store_id"],
                           .status = std::move(statuses[i]),
                           .is_leaving = members[i].value("is_leaving", false)});
      MarkIfForeign(status["cluster_id"], &responses.back());
      MarkIfSuccessor(&responses.back());
    }
    if (session.flags().allows_mixed_clusters) {
      AddForeignEndpoints(status["cluster_id"], endpoints, brief, &responses);
    }
    return responses;
  }
  if (client::IsDenial(last) || job::NeedsRutile(last) || endpoints.empty()) return last;
  return std::move(last).WithContext("cannot connect to " + session.flags().endpoints +
                                     ": no node answered");
}

Result<std::vector<MemberResponse>> CallMembers(ClientSession& session, const std::string& method,
                                                const std::string& request, Duration timeout) {
  const Duration brief = std::min(Seconds(2), session.timeout());
  RUTILE_ASSIGN_OR_RETURN(std::vector<MemberResponse> members,
                          FetchMemberStatuses(session, brief, {.is_brief = true}));
  std::vector<std::string> addresses;
  addresses.reserve(members.size());
  for (const MemberResponse& member : members) {
    if (!member.is_foreign) addresses.push_back(member.address);
  }
  std::vector<Result<std::string>> responses = session.CallAll(addresses, method, request, timeout);
  auto response = responses.begin();
  for (MemberResponse& member : members) {
    if (!member.is_foreign) member.status = std::move(*response++);
  }
  return members;
}

Result<std::map<std::string, GetSettingsResponse>> FetchNodeSettings(ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(
      const std::vector<MemberResponse> nodes,
      CallMembers(session, "/rutile.Operator/GetSettings", "", session.timeout()));
  std::map<std::string, GetSettingsResponse> all;
  for (const MemberResponse& node : nodes) {
    if (node.status.status().code() == Code::kFailedPrecondition) return node.status.status();
    std::string problem(node.status.status().message());
    if (node.status.ok() && all[node.name].ParseFromString(node.status.value())) {
      problem = all[node.name].error();
    }
    if (!problem.empty()) PrintWarning("node " + node.name + ": " + problem);
  }
  return all;
}

Result<std::string> FetchApiVersion(ClientSession& session) {
  StatusRequest request;
  request.set_brief(true);
  RUTILE_ASSIGN_OR_RETURN(const auto response,
                          session.CallPlacement<StatusResponse>("/rutile.Node/Status", request));
  const auto status = ParseJson<nlohmann::json>(response.json());
  return status.is_object() ? status.value("api_version", "") : std::string();
}

}  // namespace rutile::cmd
