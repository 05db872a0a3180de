#include "cmd/cluster/node_status.h"

#include <fmt/core.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>

#include "base/json.h"
#include "client/routing/placement_client.h"
#include "proto/rutile/node.pb.h"

namespace rutile::cmd {
namespace {

constexpr Duration kTimeToListReplica = Microseconds(500);

// Turns the status of a node that is not a member of `cluster` into an error.
void MarkIfForeign(std::uint64_t cluster, MemberAnswer* answer) {
  if (!answer->status.ok()) return;
  const auto found = ParseJson<nlohmann::json>(answer->status.value()).value("cluster_id", cluster);
  if (found == cluster) return;
  answer->is_foreign = true;
  answer->status =
      Status(Code::kFailedPrecondition,
             fmt::format("it belongs to another cluster ({}), not to cluster {}", found, cluster));
}

// A store that is being replaced shares its address with its successor.
void MarkIfSuccessor(MemberAnswer* answer) {
  if (!answer->status.ok()) return;
  const auto found =
      ParseJson<nlohmann::json>(answer->status.value()).value("store_id", answer->store);
  if (found == answer->store) return;
  answer->status = Status(Code::kUnavailable, fmt::format("store {} has its address now", found));
}

void AddForeignEndpoints(std::uint64_t cluster, const std::vector<std::string>& endpoints,
                         const std::vector<Result<std::string>>& statuses,
                         std::vector<MemberAnswer>* answers) {
  for (std::size_t i = 0; i < endpoints.size(); ++i) {
    if (!statuses[i].ok() || std::ranges::count(*answers, endpoints[i], &MemberAnswer::address) > 0)
      continue;
    MemberAnswer answer{.name = ParseJson<nlohmann::json>(statuses[i].value()).value("name", ""),
                        .address = endpoints[i],
                        .status = statuses[i]};
    MarkIfForeign(cluster, &answer);
    if (answer.is_foreign) answers->push_back(std::move(answer));
  }
}

}  // namespace

std::vector<Result<std::string>> AskNodes(ClientSession& session,
                                          const std::vector<std::string>& addresses,
                                          Duration timeout, node::StatusScope scope) {
  rutile::StatusRequest request;
  request.set_brief(scope.is_brief);
  request.set_region_id(scope.region.value());
  std::vector<Result<std::string>> answers =
      session.CallAll(addresses, "/rutile.Node/Status", request.SerializeAsString(), timeout);
  for (std::size_t i = 0; i < answers.size(); ++i) {
    if (!answers[i].ok()) continue;
    rutile::StatusResponse response;
    const bool is_status = response.ParseFromString(answers[i].value()) &&
                           ParseJson<nlohmann::json>(response.json()).is_object();
    if (is_status) {
      answers[i] = std::move(*response.mutable_json());
    } else {
      answers[i] = Status(Code::kCorruption, addresses[i] + ": the answer is not a node's status");
    }
  }
  return answers;
}

Result<std::vector<MemberAnswer>> AskMembers(ClientSession& session, const ClientFlags& flags,
                                             Duration timeout, node::StatusScope scope) {
  Status last(Code::kInvalidArgument, "--endpoint: no address given");
  const std::vector<std::string> endpoints = flags.EndpointList();
  const std::vector<Result<std::string>> brief =
      AskNodes(session, endpoints, timeout, {.is_brief = true});
  for (const Result<std::string>& first : brief) {
    if (!first.ok()) {
      last = first.status();
      continue;
    }
    const nlohmann::json status = ParseJson<nlohmann::json>(first.value());
    const nlohmann::json& members = status["members"];
    if (!scope.is_brief && status.contains("unlisted")) {
      timeout += kTimeToListReplica * status["unlisted"]["replicas"].get<Duration::rep>();
    }
    std::vector<std::string> addresses;
    for (const auto& member : members) addresses.push_back(member["address"]);
    std::vector<Result<std::string>> statuses = AskNodes(session, addresses, timeout, scope);
    std::vector<MemberAnswer> answers;
    for (std::size_t i = 0; i < statuses.size(); ++i) {
      answers.push_back({.name = members[i]["name"],
                         .address = addresses[i],
                         .store = members[i]["store_id"],
                         .status = std::move(statuses[i])});
      MarkIfForeign(status["cluster_id"], &answers.back());
      MarkIfSuccessor(&answers.back());
    }
    if (flags.allows_mixed_clusters) {
      AddForeignEndpoints(status["cluster_id"], endpoints, brief, &answers);
    }
    return answers;
  }
  return client::IsDenial(last) ? last : std::move(last).WithContext("no node answered");
}

Result<std::vector<MemberAnswer>> CallMembers(ClientSession& session, const ClientFlags& flags,
                                              const std::string& method, const std::string& request,
                                              Duration timeout) {
  const Duration brief = std::min(Seconds(2), Milliseconds(flags.timeout_ms));
  RUTILE_ASSIGN_OR_RETURN(std::vector<MemberAnswer> members,
                          AskMembers(session, flags, brief, {.is_brief = true}));
  std::vector<std::string> addresses;
  addresses.reserve(members.size());
  for (const MemberAnswer& member : members) {
    if (!member.is_foreign) addresses.push_back(member.address);
  }
  std::vector<Result<std::string>> answers = session.CallAll(addresses, method, request, timeout);
  auto answer = answers.begin();
  for (MemberAnswer& member : members) {
    if (!member.is_foreign) member.status = std::move(*answer++);
  }
  return members;
}

}  // namespace rutile::cmd
