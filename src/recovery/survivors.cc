#include "recovery/survivors.h"

#include <algorithm>
#include <cstddef>
#include <set>
#include <utility>

#include "client/routing/placement_client.h"
#include "recovery/service.h"

namespace rutile::recovery {
namespace {

// A node that does not respond to a small request within this time counts as unreachable.
constexpr Duration kDiscoveryTimeout = Seconds(3);
// A survivor may have to list 100,000 replicas, or to flush its engine.
constexpr Duration kSurvivorTimeout = Seconds(30);
constexpr Duration kDiscoveryInterval = Milliseconds(500);

std::string EncodeSurveyRequest(Environment& environment, SurveyRequest::Detail detail) {
  SurveyRequest request;
  request.set_detail(detail);
  request.set_wall_ms(environment.WallMillis());
  return request.SerializeAsString();
}

}  // namespace

Status Survivors::Find(const Options& options) {
  // Retry, because a node that was lost a moment ago has not been disconnected for long enough yet.
  for (Duration waited = {};; waited += kDiscoveryInterval) {
    RUTILE_ASSIGN_OR_RETURN(const std::vector<NodeSurvey> responses, Discover(options));
    Status status = roster_.Resolve(options.lost_nodes, responses, waited);
    if (status.code() != Code::kUnavailable) return status;
    RUTILE_RETURN_IF_ERROR(environment_.Sleep(kDiscoveryInterval));
  }
}

Result<std::vector<NodeSurvey>> Survivors::Discover(const Options& options) {
  if (options.endpoints.empty()) {
    return Status(Code::kInvalidArgument, "--endpoint: no address given");
  }
  std::vector<NodeSurvey> responses;
  RUTILE_RETURN_IF_ERROR(QueryNodes(options.endpoints, /*are_endpoints=*/true, &responses));
  std::set<std::string> queried(options.endpoints.begin(), options.endpoints.end());
  while (true) {
    // Survivors may know different addresses of one node, so all of them are tried.
    std::vector<std::string> addresses;
    for (const NodeSurvey& survey : responses) {
      for (const NodeRecord& node : survey.nodes) {
        if (roster_.IsMember(node.store) && queried.insert(node.address).second) {
          addresses.push_back(node.address);
        }
      }
    }
    if (addresses.empty()) return responses;
    RUTILE_RETURN_IF_ERROR(QueryNodes(addresses, /*are_endpoints=*/false, &responses));
  }
}

Status Survivors::QueryNodes(const std::vector<std::string>& addresses, bool are_endpoints,
                             std::vector<NodeSurvey>* responses) {
  const std::vector<Result<std::string>> results = environment_.CallAll(
      addresses, kSurveyMethod, EncodeSurveyRequest(environment_, SurveyRequest::NODES),
      kDiscoveryTimeout);
  Status failure;
  for (std::size_t i = 0; i < results.size(); ++i) {
    Result<NodeSurvey> survey =
        results[i].ok() ? DecodeSurvey(results[i].value()) : results[i].status();
    if (!survey.ok()) {
      failure = survey.status();
      if (client::IsDenial(failure)) return failure;
      if (failure.code() != Code::kUnimplemented) continue;
      return Status(Code::kFailedPrecondition,
                    "the node at " + addresses[i] +
                        " answers and is not lost, but it runs an older release; restart it with "
                        "this release if it is a survivor, or stop it permanently");
    }
    NodeSurvey& node = survey.value();
    if (cluster_.IsZero()) cluster_ = node.cluster;
    if (node.cluster != cluster_) {
      // A node of another cluster has taken over a lost node's address.
      if (!are_endpoints) continue;
      return Status(Code::kFailedPrecondition,
                    "the endpoints belong to different clusters, " + ToString(cluster_) + " and " +
                        ToString(node.cluster) + "; pass only surviving nodes to --endpoint");
    }
    if (std::ranges::find(*responses, node.store, &NodeSurvey::store) != responses->end()) continue;
    addresses_[node.store] = addresses[i];
    roster_.AddSurvey(node);
    responses->push_back(std::move(node));
  }
  return responses->empty() ? std::move(failure).WithContext("no node answered") : Status();
}

Result<std::vector<NodeSurvey>> Survivors::Survey(SurveyRequest::Detail detail) {
  const std::vector<NodeRecord> members = roster_.Members();
  std::vector<std::string> addresses;
  addresses.reserve(members.size());
  for (const NodeRecord& node : members) {
    addresses.push_back(addresses_.try_emplace(node.store, node.address).first->second);
  }
  const std::vector<Result<std::string>> results = environment_.CallAll(
      addresses, kSurveyMethod, EncodeSurveyRequest(environment_, detail), kSurvivorTimeout);
  std::vector<NodeSurvey> surveys;
  Status failure;
  for (std::size_t i = 0; i < results.size(); ++i) {
    Result<NodeSurvey> survey =
        results[i].ok() ? DecodeSurvey(results[i].value()) : results[i].status();
    if (survey.ok() && survey.value().cluster == cluster_ &&
        survey.value().store == members[i].store) {
      roster_.AddSurvey(survey.value());
      surveys.push_back(std::move(survey).value());
      continue;
    }
    failure = Status(
        Code::kUnavailable,
        "node " + members[i].name + " does not answer: " +
            std::string(survey.ok() ? "another node has its address" : survey.status().message()));
  }
  RUTILE_RETURN_IF_ERROR(failure);
  // The planner would treat a node without a survey as lost.
  for (const NodeRecord& node : roster_.Members()) {
    if (std::ranges::find(members, node.store, &NodeRecord::store) != members.end()) continue;
    return Status(Code::kUnavailable, "node " + node.name + " is joining");
  }
  return surveys;
}

Result<std::uint64_t> Survivors::Send(StoreId store, RecoveryStepRequest step) {
  step.set_cluster_id(cluster_.value());
  step.set_store_id(store.value());
  const std::vector<Result<std::string>> responses = environment_.CallAll(
      {addresses_.at(store)}, kStepMethod, step.SerializeAsString(), kSurvivorTimeout);
  Status status = responses.front().status();
  RecoveryStepResponse response;
  if (status.ok() && !response.ParseFromString(responses.front().value())) {
    status = Status(Code::kInternal, "the response cannot be decoded");
  }
  if (!response.error().empty()) status = Status(Code::kUnavailable, response.error());
  if (status.ok()) return response.first_id();
  return std::move(status).WithContext("node " + roster_.NameOf(store));
}

}  // namespace rutile::recovery
