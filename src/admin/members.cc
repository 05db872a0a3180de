#include "admin/members.h"

#include <fmt/core.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <optional>

#include "client/routing/placement_client.h"
#include "node/status/status_codec.h"
#include "proto/rutile/node.pb.h"

namespace rutile::admin {
namespace {

// The extra timeout per replica when a node has to list all of its replicas.
constexpr Duration kTimeToListReplica = Microseconds(500);

Member DecodeMember(const std::string& address, const Result<std::string>& bytes) {
  Member member{
      .address = address,
      .status = Status(Code::kCorruption, address + ": the response is not a node status"),
      .is_foreign = client::IsOtherCluster(bytes.status())};
  if (!bytes.ok()) {
    member.status = member.is_foreign
                        ? bytes.status().WithContext(address + " belongs to another cluster")
                        : bytes.status();
    return member;
  }
  StatusResponse response;
  if (!response.ParseFromString(bytes.value())) return member;
  std::optional<node::NodeStatus> status = node::ParseNodeStatus(response.json());
  if (!status) return member;
  member.name = status->name;
  member.store = status->store;
  member.status = *std::move(status);
  member.json = std::move(*response.mutable_json());
  return member;
}

// Turns the status of a node that is not a member of `cluster` into an error.
void MarkIfForeign(ClusterId cluster, Member* member) {
  if (!member->status.ok() || member->status.value().cluster == cluster) return;
  member->is_foreign = true;
  member->status = Status(Code::kFailedPrecondition,
                          fmt::format("it belongs to another cluster ({}), not to cluster {}",
                                      member->status.value().cluster.value(), cluster.value()));
}

// Turns the status into an error if it came from another store. A store that is being replaced
// shares its address with its successor.
void MarkIfSuccessor(Member* member) {
  if (!member->status.ok() || member->status.value().store == member->store) return;
  member->is_leaving = true;
  member->status = Status(Code::kUnavailable, fmt::format("store {} has its address now",
                                                          member->status.value().store.value()));
}

// Appends the endpoints that are not among `members` and belong to another cluster.
void AddForeignEndpoints(ClusterId cluster, std::vector<Member> endpoints,
                         std::vector<Member>* members) {
  for (Member& endpoint : endpoints) {
    if (!endpoint.status.ok() ||
        std::ranges::count(*members, endpoint.address, &Member::address) > 0)
      continue;
    MarkIfForeign(cluster, &endpoint);
    endpoint.store = {};  // Its id means nothing in this cluster.
    if (endpoint.is_foreign) members->push_back(std::move(endpoint));
  }
}

}  // namespace

std::vector<Member> Members::Fetch(const std::vector<std::string>& addresses, Duration timeout,
                                   node::StatusScope scope) const {
  StatusRequest request;
  request.set_brief(scope.is_brief);
  request.set_region_id(scope.region.value());
  const std::vector<Result<std::string>> responses =
      cluster_.CallAll(addresses, "/rutile.Node/Status", request.SerializeAsString(), timeout);
  std::vector<Member> members;
  members.reserve(responses.size());
  for (std::size_t i = 0; i < responses.size(); ++i)
    members.push_back(DecodeMember(addresses[i], responses[i]));
  return members;
}

Result<std::vector<Member>> Members::FetchAll(Duration timeout, node::StatusScope scope) const {
  Status last(Code::kInvalidArgument, "--endpoint: no address given");
  const std::vector<Member> brief = Fetch(endpoints_, timeout, {.is_brief = true});
  for (const Member& first : brief) {
    if (!first.status.ok()) {
      // A node that is starting or denies access says more than one that is down.
      if (!IsUnreachable(first.status.status()) || &first == &brief.front())
        last = first.status.status();
      continue;
    }
    const node::NodeStatus& status = first.status.value();
    if (!scope.is_brief && status.unlisted) {
      timeout += kTimeToListReplica * static_cast<Duration::rep>(status.unlisted->replicas);
    }
    std::vector<std::string> addresses(status.members.size());
    std::ranges::transform(status.members, addresses.begin(), &node::ListedMember::address);
    std::vector<Member> members = Fetch(addresses, timeout, scope);
    for (std::size_t i = 0; i < members.size(); ++i) {
      members[i].name = status.members[i].name;
      members[i].store = status.members[i].store;
      members[i].is_leaving = status.members[i].is_leaving;
      MarkIfForeign(status.cluster, &members[i]);
      MarkIfSuccessor(&members[i]);
    }
    if (lists_foreign_) AddForeignEndpoints(status.cluster, brief, &members);
    return members;
  }
  if (client::IsDenial(last) || job::NeedsRutile(last) || endpoints_.empty()) return last;
  return std::move(last).WithContext(
      fmt::format("cannot connect to {}: no node answered", fmt::join(endpoints_, ",")));
}

Result<std::vector<MemberResponse>> Members::CallAll(const std::string& method,
                                                     const std::string& request,
                                                     Duration timeout) const {
  RUTILE_ASSIGN_OR_RETURN(const std::vector<Member> members,
                          FetchAll(std::min(Seconds(2), cluster_.timeout()), {.is_brief = true}));
  std::vector<std::string> addresses;
  for (const Member& member : members) {
    if (!member.is_foreign) addresses.push_back(member.address);
  }
  std::vector<Result<std::string>> replies = cluster_.CallAll(addresses, method, request, timeout);
  std::vector<MemberResponse> responses;
  responses.reserve(members.size());
  auto reply = replies.begin();
  for (const Member& member : members) {
    responses.push_back(
        {.name = member.name,
         .bytes = member.is_foreign ? member.status.status() : std::move(*reply++)});
  }
  return responses;
}

Result<node::ClusterStatus> Members::FetchCluster() const {
  RUTILE_ASSIGN_OR_RETURN(const auto response, cluster_.CallPlacementLeader<StatusResponse>(
                                                   "/rutile.Node/Cluster", StatusRequest()));
  return DecodeCluster(response.json());
}

Result<std::string> Members::FetchApiVersion() const {
  StatusRequest request;
  request.set_brief(true);
  RUTILE_ASSIGN_OR_RETURN(const auto response, cluster_.CallPlacementLeader<StatusResponse>(
                                                   "/rutile.Node/Status", request));
  return node::ParseNodeStatus(response.json()).value_or(node::NodeStatus()).api_version;
}

Result<node::ClusterStatus> DecodeCluster(const std::string& json) {
  std::optional<node::ClusterStatus> status = node::ParseClusterStatus(json);
  if (!status) return Status(Code::kCorruption, "the response is not a cluster status");
  return *std::move(status);
}

Status NoSuchNode(const std::string& node) {
  return {Code::kNotFound, "there is no node " + node + "; see `rutile node list`"};
}

}  // namespace rutile::admin
