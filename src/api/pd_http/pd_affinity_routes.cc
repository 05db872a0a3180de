// PD's routes for affinity groups. schedule/plan/affinity_groups.h describes the groups.

#include <fmt/core.h>

#include <functional>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>
#include <vector>

#include "api/pd_http/pd_requests.h"
#include "api/pd_http/pd_routes.h"
#include "base/json.h"
#include "base/range_gaps.h"
#include "base/text.h"
#include "schedule/plan/affinity_groups.h"

namespace rutile::rpc {
namespace {

using schedule::AffinityGroups;

Status AffinityGroupNotFound(const std::string& id) {
  return Status(Code::kNotFound, fmt::format("affinity group {} not found", id));
}

// Parses a Boolean parameter, which is false if it is absent.
Result<bool> ParseBoolParam(const HttpRequest& request, std::string_view name) {
  const std::string text = AsciiLower(request.Param(name).value_or("false"));
  if (text == "true" || text == "1") return true;
  if (text == "false" || text == "0") return false;
  return Status(Code::kInvalidArgument, fmt::format("{} must be true or false", name));
}

nlohmann::json AffinityGroupJson(const placement::Placement& placement, const std::string& id,
                                 const schedule::AffinityGroup& group) {
  const std::vector<placement::Route> routes =
      placement.regions().ScanRoutes(group.range.lower, group.range.upper, 0);
  const schedule::AffinityProgress progress = schedule::MeasureAffinity(routes);
  nlohmann::json json = {{"id", id},
                         {"create_timestamp", group.created_at_seconds},
                         {"phase", "pending"},
                         {"range_count", 1},
                         {"region_count", progress.regions},
                         {"affinity_region_count", progress.colocated_regions}};
  if (progress.leader == StoreId()) return json;
  const bool is_stable =
      progress.colocated_regions == progress.regions && FindRouteGaps(routes, group.range).empty();
  json["phase"] = is_stable ? "stable" : "preparing";
  json["leader_store_id"] = progress.leader.value();
  for (const StoreId store : progress.voters) json["voter_store_ids"].push_back(store.value());
  return json;
}

HttpResponse DescribeAffinityGroups(const placement::Placement& placement,
                                    const AffinityGroups& groups) {
  nlohmann::json states = nlohmann::json::object();
  for (const auto& [id, group] : groups) states[id] = AffinityGroupJson(placement, id, group);
  return {.body = DumpJson(nlohmann::json{{"affinity_groups", std::move(states)}})};
}

// Reads the groups linearizably, even on a follower.
Result<AffinityGroups> CurrentAffinityGroups(node::Node& node) {
  RUTILE_ASSIGN_OR_RETURN(const auto state, AwaitCurrentState(node.placement()));
  return schedule::ReadAffinityGroups(state->etcd);
}

// Applies `edit` atomically. It may be called several times.
Status UpdateAffinityGroups(node::Node& node, const std::function<Status(AffinityGroups*)>& edit) {
  const auto update = [&edit](const placement::EtcdStore& etcd) -> Result<ValueUpdate> {
    const AffinityGroups before = schedule::ReadAffinityGroups(etcd);
    AffinityGroups after = before;
    RUTILE_RETURN_IF_ERROR(edit(&after));
    if (after == before) return ValueUpdate();
    RUTILE_ASSIGN_OR_RETURN(std::string value, schedule::EncodeAffinityGroups(after));
    return ValueUpdate(std::move(value));
  };
  return AwaitValueUpdate(node.placement(), schedule::kAffinityGroupsKey, update).status();
}

Result<HttpResponse> CreateAffinityGroups(node::Node& node, const HttpRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const bool may_exist, ParseBoolParam(request, "skip_exist_check"));
  RUTILE_ASSIGN_OR_RETURN(
      const AffinityGroups requested,
      ParseAffinityGroups(request.body, node.cluster_clock().WallMillis() / 1000));
  AffinityGroups stored;  // A group that already exists keeps its range.
  const Status status = UpdateAffinityGroups(node, [&](AffinityGroups* groups) -> Status {
    for (const auto& [id, group] : requested) {
      const auto [entry, is_new] = groups->try_emplace(id, group);
      if (!is_new && !may_exist) {
        return Status(Code::kAlreadyExists, fmt::format("affinity group {} already exists", id));
      }
      stored[id] = entry->second;
    }
    return {};
  });
  if (status.code() == Code::kAlreadyExists) return HttpMessage(409, status.message());
  RUTILE_RETURN_IF_ERROR(status);
  return DescribeAffinityGroups(node.placement(), stored);
}

Status DeleteAffinityGroups(node::Node& node, const AffinityGroupDeletion& deletion) {
  return UpdateAffinityGroups(node, [&deletion](AffinityGroups* groups) -> Status {
    for (const std::string& id : deletion.ids) {
      const bool existed = groups->erase(id) > 0;
      if (deletion.is_forced) continue;
      if (!existed) return AffinityGroupNotFound(id);
      // Without force, PD deletes only groups that have no key range. Here every group has one.
      return Status(Code::kFailedPrecondition,
                    fmt::format("affinity group {} has a key range; set force to delete it", id));
    }
    return {};
  });
}

Result<HttpResponse> PostAffinityGroups(node::Node& node, const HttpRequest& request) {
  if (!request.Param("delete")) return CreateAffinityGroups(node, request);
  RUTILE_ASSIGN_OR_RETURN(const auto deletion, ParseAffinityGroupDeletion(request.body));
  RUTILE_RETURN_IF_ERROR(DeleteAffinityGroups(node, deletion));
  return HttpResponse{.body = DumpJson(nlohmann::json{{"deleted", deletion.ids}})};
}

Result<HttpResponse> DeleteAffinityGroup(node::Node& node, const HttpRequest& request) {
  AffinityGroupDeletion deletion{.ids = {request.captures[0]}};
  RUTILE_ASSIGN_OR_RETURN(deletion.is_forced, ParseBoolParam(request, "force"));
  RUTILE_RETURN_IF_ERROR(DeleteAffinityGroups(node, deletion));
  return HttpMessage(200, "The affinity group is deleted.");
}

Result<HttpResponse> ListAffinityGroups(node::Node& node, const HttpRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(AffinityGroups groups, CurrentAffinityGroups(node));
  const auto [first, last] = request.query.equal_range("ids");
  if (first == last) return DescribeAffinityGroups(node.placement(), groups);
  AffinityGroups selected;
  for (auto id = first; id != last; ++id) selected.insert(groups.extract(id->second));
  return DescribeAffinityGroups(node.placement(), selected);
}

Result<HttpResponse> GetAffinityGroup(node::Node& node, const HttpRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const AffinityGroups groups, CurrentAffinityGroups(node));
  const std::string& id = request.captures[0];
  const auto found = groups.find(id);
  if (found == groups.end()) return AffinityGroupNotFound(id);
  return HttpResponse{.body = DumpJson(AffinityGroupJson(node.placement(), id, found->second))};
}

}  // namespace

void AddPdAffinityRoutes(PdApi& api, node::Node& node) {
  constexpr char kAll[] = "/pd/api/v2/affinity-groups";
  constexpr char kOne[] = "/pd/api/v2/affinity-groups/{}";
  const auto bind = [&node](auto handler) { return std::bind_front(handler, std::ref(node)); };
  api.GetBlocking(kAll, bind(ListAffinityGroups));
  api.GetBlocking(kOne, bind(GetAffinityGroup));
  api.ClientChange("POST", kAll, kRuleRights, bind(PostAffinityGroups));
  api.ClientChange("DELETE", kOne, kRuleRights, bind(DeleteAffinityGroup));
}

}  // namespace rutile::rpc
