// PD's routes for members, stores, their labels and the evict-leader scheduler.

#include <fmt/core.h>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <limits>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "api/admin/node_changes.h"
#include "api/common/convert.h"
#include "api/pd_http/pd_body.h"
#include "api/pd_http/pd_json.h"
#include "api/pd_http/pd_requests.h"
#include "api/pd_http/pd_routes.h"
#include "api/pd_http/region_operators.h"
#include "api/pd_http/route_advice.h"
#include "api/pd_http/store_progress.h"
#include "base/json.h"
#include "base/text.h"
#include "node/health/health_monitor.h"
#include "node/status/status_codec.h"
#include "proto/metapb.pb.h"

namespace rutile::rpc {
namespace {

using placement::StoreState;
using placement::StoreStatus;

Result<StoreId> ParseStoreId(std::string_view text) {
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t id, ParseUnsignedParam("the store id", text));
  return StoreId(id);
}

Result<HttpResponse> MovePlacementLeader(StoreCaller& stores, const placement::Member& to) {
  RUTILE_RETURN_IF_ERROR(TransferPlacementLeader(stores, to.store));
  return HttpMessage(200, "The leader is now " + to.name + ".");
}

Result<HttpResponse> TransferLeaderByName(StoreCaller& stores, const HttpRequest& request) {
  const std::string& name = request.captures[0];
  const std::vector<placement::Member> members = stores.placement().members();
  const auto to = std::ranges::find(members, name, &placement::Member::name);
  if (to == members.end()) return HttpMessage(404, "there is no member " + name);
  return MovePlacementLeader(stores, *to);
}

Result<HttpResponse> ResignLeader(StoreCaller& stores, const HttpRequest& /*request*/) {
  const std::optional<placement::Member> leader = stores.placement().Leader();
  if (!leader) return stores.placement().NotLeader();
  // The member that was heard from last is the least likely to have just failed.
  const std::vector<placement::Member> members = stores.placement().members();
  std::vector<StoreStatus> candidates = stores.placement().Stores();
  std::ranges::sort(candidates, {}, &StoreStatus::heartbeat_age);
  for (const StoreStatus& store : candidates) {
    const auto to = std::ranges::find(members, store.info.id, &placement::Member::store);
    if (to == members.end() || to->store == leader->store) continue;
    if (CheckTargetStore(stores.placement(), to->store).ok())
      return MovePlacementLeader(stores, *to);
  }
  return HttpMessage(400, "no other member can take over the leadership; see `rutile status`");
}

void AddMemberRoutes(PdApi& api, const std::shared_ptr<StoreCaller>& stores) {
  const placement::Placement& placement = stores->placement();
  const std::string scheme = api.options().is_encrypted ? "https" : "http";
  const auto health = [&placement, scheme](const HttpRequest&) {
    return HttpResponse{.body = PdHealth(scheme, placement.members(), placement.Stores())};
  };
  api.Get("/pd/health", health, RouteCost::kInstant);
  api.Get("health", health, RouteCost::kInstant);
  api.Get("health/", health, RouteCost::kInstant);  // TiCDC appends the slash.
  // This is etcd's check, which TiKV-CDC makes every three seconds.
  const auto etcd_health = [&placement](const HttpRequest&) {
    if (placement.Leader()) return HttpResponse{.body = R"({"health":"true","reason":""})"};
    return HttpResponse{.status = 503, .body = R"({"health":"false","reason":"RAFT NO LEADER"})"};
  };
  api.Get("/health", etcd_health, RouteCost::kInstant);
  api.Get("members", [&placement, scheme](const HttpRequest&) {
    return HttpResponse{.body = PdMembers(scheme, placement)};
  });
  api.Get("leader", [&placement, scheme](const HttpRequest&) {
    const std::optional<placement::Member> leader = placement.Leader();
    if (!leader) return HttpError(placement.NotLeader());
    return HttpResponse{.body = PdMember(scheme, *leader, placement.Stores())};
  });
  api.OperatorChange("POST", "leader/transfer/{}", WithStores(stores, TransferLeaderByName));
  api.OperatorChange("POST", "leader/resign", WithStores(stores, ResignLeader));
}

Result<HttpResponse> ChangeStoreState(placement::Placement& placement, StoreId store,
                                      StoreState state, std::string_view success) {
  RUTILE_RETURN_IF_ERROR(AwaitStatus([&](UniqueFunction<void(Status)> done) {
    SetNodeState(placement, ToString(store), state, std::move(done));
  }));
  // pd-ctl reads the state before its next change, so this node should have applied this one. The
  // change is made even if the wait fails.
  static_cast<void>(AwaitCurrentState(placement));
  return HttpMessage(200, success);
}

std::vector<StoreStatus> StoresAndTombstones(const placement::Placement& placement) {
  return ListedStores(*placement.View(), placement.Stores(/*with_tombstones=*/true));
}

// Lists the stores that `is_wanted` selects, which may be tombstones.
template <class Predicate>
HttpResponse ListStoresIf(node::Node& node, const Predicate& is_wanted) {
  std::vector<StoreStatus> stores = StoresAndTombstones(node.placement());
  std::erase_if(stores, std::not_fn(is_wanted));
  return {.body = PdStores(node.GetClusterInfo(), stores, node.cluster_clock().WallMillis())};
}

Result<HttpResponse> ListStores(node::Node& node, const HttpRequest& request) {
  // Tombstones are listed only on request.
  unsigned states = request.Param("state") ? 0 : 1U << metapb::Up | 1U << metapb::Offline;
  for (const auto& [name, value] : request.query) {
    if (name != "state") continue;
    RUTILE_ASSIGN_OR_RETURN(const std::uint64_t state, ParseUnsignedParam("state", value));
    if (state > metapb::Tombstone) return HttpMessage(400, "invalid store state: " + value);
    states |= 1U << state;
  }
  return ListStoresIf(node, [states](const StoreStatus& store) {
    metapb::Store meta;
    ToProto(store.state, &meta);
    return (states >> meta.state() & 1U) != 0;
  });
}

HttpResponse ListStoresByStateName(node::Node& node, const HttpRequest& request) {
  constexpr std::string_view kNames[] = {"up", "disconnected", "down", "offline", "tombstone"};
  std::set<std::string> states;
  for (const auto& [name, value] : request.query) {
    if (name != "state" || value.empty()) continue;
    if (std::ranges::count(kNames, AsciiLower(value)) == 0) {
      return HttpMessage(
          400, "state must be up, disconnected, down, offline or tombstone, not '" + value + "'");
    }
    states.insert(AsciiLower(value));
  }
  return ListStoresIf(node, [&](const StoreStatus& store) {
    return states.empty() || states.contains(AsciiLower(PdStateName(store, node.max_down_time())));
  });
}

// PD searches labels with regular expressions that ignore case. Only plain text is supported here.
HttpResponse ListStoresByLabel(node::Node& node, const HttpRequest& request) {
  const std::string name = AsciiLower(request.Param("name").value_or(""));
  const std::string value = AsciiLower(request.Param("value").value_or(""));
  if ((name + value).find_first_of(R"(^$*+?|()[]{}\)") != std::string::npos) {
    return HttpMessage(
        400,
        "labels are matched as text, not as regular expressions; `rutile node label` "
        "shows all labels");
  }
  return ListStoresIf(node, [&](const StoreStatus& store) {
    return std::ranges::any_of(store.labels, [&](const auto& label) {
      return label.first.find(name) != std::string::npos &&
             AsciiLower(label.second).find(value) != std::string::npos;
    });
  });
}

// Returns the store that the path names, with all earlier changes of its labels.
Result<StoreStatus> FindStoreToLabel(placement::Placement& placement, const HttpRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const StoreId id, ParseStoreId(request.captures[0]));
  RUTILE_RETURN_IF_ERROR(AwaitClusterVersion(placement, placement::cluster_version::kStoreLabels));
  RUTILE_RETURN_IF_ERROR(AwaitCurrentState(placement).status());
  for (StoreStatus& store : placement.Stores()) {
    if (store.info.id == id) return std::move(store);
  }
  return Status(Code::kNotFound, fmt::format("store {} not found", id.value()));
}

Result<HttpResponse> Relabel(placement::Placement& placement, const StoreStatus& store,
                             placement::SetStoreLabels change, std::string_view success) {
  change.store = store.info.id;
  // If the configuration of a node that has just started were stored later, it would win.
  change.configured = store.ConfiguredLabels();
  const std::shared_ptr<const placement::State> state = placement.View();
  RUTILE_RETURN_IF_ERROR(CheckStrictLabels(*state, change.AppliedTo(*state).effective));
  RUTILE_RETURN_IF_ERROR(AwaitCommand(placement, change).status());
  // The caller may read the labels from this node next. The change is made even if the wait fails.
  static_cast<void>(AwaitCurrentState(placement));
  return HttpMessage(200, success);
}

Result<HttpResponse> PostStoreLabels(placement::Placement& placement, const HttpRequest& request) {
  const auto body = ParseJson<nlohmann::json>(request.body);
  if (!body.is_object() ||
      !std::all_of(body.begin(), body.end(), std::mem_fn(&nlohmann::json::is_string))) {
    return HttpMessage(400, R"(the body must be an object of strings, such as {"rack": "r1"})");
  }
  placement::SetStoreLabels change{.removes_all = request.Param("force").has_value()};
  for (const auto& [key, value] : body.items()) {
    RUTILE_RETURN_IF_ERROR(placement::AddLabel(key, value.get<std::string>(), &change.changes));
  }
  RUTILE_ASSIGN_OR_RETURN(const StoreStatus store, FindStoreToLabel(placement, request));
  return Relabel(placement, store, std::move(change), "The store's label is updated.");
}

Result<HttpResponse> DeleteStoreLabel(placement::Placement& placement, const HttpRequest& request) {
  const auto body = ParseJson<nlohmann::json>(request.body);
  if (!body.is_string())
    return HttpMessage(400, "the body must be the label's key as a JSON string");
  const std::string key = AsciiLower(body.get<std::string>());
  placement::SetStoreLabels change;
  RUTILE_RETURN_IF_ERROR(placement::AddLabel(key, "", &change.changes));
  RUTILE_ASSIGN_OR_RETURN(const StoreStatus store, FindStoreToLabel(placement, request));
  if (!store.labels.contains(key)) {
    return HttpMessage(400, fmt::format("the label key {} does not exist", key));
  }
  return Relabel(placement, store, std::move(change),
                 fmt::format("The label {} is deleted for store {}.", key, store.info.id.value()));
}

void AddStoreLabelRoutes(PdApi& api, node::Node& node) {
  placement::Placement& placement = node.placement();
  api.Get("labels/stores", std::bind_front(ListStoresByLabel, std::ref(node)));
  api.Get("labels", [&placement](const HttpRequest&) {
    return HttpResponse{.body = PdLabels(placement.Stores())};
  });
  api.OperatorChange("POST", "store/{}/label",
                     std::bind_front(PostStoreLabels, std::ref(placement)));
  api.OperatorChange("DELETE", "store/{}/label",
                     std::bind_front(DeleteStoreLabel, std::ref(placement)));
}

// This route is Rutile's own, and serves `rutile node can-stop`.
Result<HttpResponse> GetOutage(node::Node& node, const HttpRequest& request) {
  std::set<StoreId> stopped, doubted;
  for (const auto& [name, value] : request.query) {
    if (name != "stop" && name != "doubt")
      return HttpMessage(400, "the parameters are stop and doubt");
    RUTILE_ASSIGN_OR_RETURN(const StoreId id, ParseStoreId(value));
    if (!node.placement().FindNode(id))
      return HttpMessage(400, fmt::format("store {} not found", value));
    (name == "stop" ? stopped : doubted).insert(id);
  }
  return HttpResponse{.body =
                          ToJson(ToOutageStatus(node.health().PredictOutage(stopped, doubted)))};
}

// This route is Rutile's own, and serves `rutile node remove --dry-run`.
Result<HttpResponse> GetRemovable(placement::Placement& placement, const HttpRequest& request) {
  RUTILE_RETURN_IF_ERROR(AwaitCurrentState(placement).status());
  const std::string obstacle = FindRemovalObstacle(placement, request.captures[0]);
  return obstacle.empty() ? HttpMessage(200, "The store can be removed.")
                          : HttpMessage(400, obstacle);
}

// Describes one store, or the average of those that have the same action.
Result<HttpResponse> GetStoreProgress(node::Node& node,
                                      const std::shared_ptr<StoreProgress>& progress,
                                      const HttpRequest& request) {
  const std::string id = request.Param("id").value_or("");
  const std::string action = request.Param("action").value_or("");
  if (id.empty() && action.empty()) {
    return HttpMessage(400, "need query parameters: id=STORE, action=removing or action=preparing");
  }
  RUTILE_ASSIGN_OR_RETURN(const StoreId store, ParseStoreId(id.empty() ? "0" : id));
  const auto action_of = [](const auto& one) { return one.is_removing ? "removing" : "preparing"; };
  auto entries = progress->Update(node.GetClusterInfo(), node.placement().clock().Now());
  std::erase_if(entries, [&](const auto& one) {
    return id.empty() ? action != action_of(one) : one.store != store;
  });
  if (entries.empty()) {
    return HttpMessage(404, "[PD:progress:ErrProgressNotFound]no progress found for the " +
                                (id.empty() ? "action: " + action : "given store ID: " + id));
  }
  const auto mean = [&entries](double StoreProgress::Entry::*member) {
    double sum = 0;
    for (const StoreProgress::Entry& one : entries) sum += one.*member;
    constexpr double kUnknown = std::numeric_limits<double>::max();
    return GoNumber(sum >= kUnknown ? kUnknown : sum / static_cast<double>(entries.size()));
  };
  nlohmann::json json = {{"action", action_of(entries.front())},
                         {"progress", mean(&StoreProgress::Entry::fraction)},
                         {"current_speed", mean(&StoreProgress::Entry::mib_per_second)},
                         {"left_seconds", mean(&StoreProgress::Entry::seconds_left)}};
  if (!id.empty()) json["store_id"] = store.value();
  return HttpResponse{.body = DumpJson(json)};
}

void AddStoreRoutes(PdApi& api, node::Node& node) {
  placement::Placement& placement = node.placement();
  const auto& progress = api.options().progress;
  api.Get("stores/progress",
          std::bind_front(GetStoreProgress, std::ref(node),
                          progress != nullptr ? progress : std::make_shared<StoreProgress>()));
  api.Get("stores", [&node](const HttpRequest& request) { return ListStores(node, request); });
  api.Get("stores/check", std::bind_front(ListStoresByStateName, std::ref(node)));
  api.Get("stores/outage", std::bind_front(GetOutage, std::ref(node)));
  api.GetBlocking("store/{}/removable", std::bind_front(GetRemovable, std::ref(placement)));
  api.Get("store/{}", [&node](const HttpRequest& request) -> Result<HttpResponse> {
    RUTILE_ASSIGN_OR_RETURN(const StoreId id, ParseStoreId(request.captures[0]));
    for (const StoreStatus& store : StoresAndTombstones(node.placement())) {
      if (store.info.id != id) continue;
      return HttpResponse{
          .body = PdStore(node.GetClusterInfo(), store, node.cluster_clock().WallMillis())};
    }
    return HttpMessage(404, "store " + ToString(id) + " not found");
  });
  api.OperatorChange("DELETE", "store/{}",
                     [&placement](const HttpRequest& request) -> Result<HttpResponse> {
                       RUTILE_ASSIGN_OR_RETURN(const StoreId id, ParseStoreId(request.captures[0]));
                       return ChangeStoreState(placement, id, StoreState::kDecommissioning,
                                               "The store is set as Offline.");
                     });
  api.OperatorChange(
      "POST", "store/{}/state", [&placement](const HttpRequest& request) -> Result<HttpResponse> {
        RUTILE_ASSIGN_OR_RETURN(const StoreId id, ParseStoreId(request.captures[0]));
        // `curl -d state=Up` sends the parameter as a form.
        constexpr std::string_view kField = "state=";
        const std::string state = request.Param("state").value_or(
            request.body.starts_with(kField) ? request.body.substr(kField.size()) : "");
        if (state != "Up" && state != "Offline") {
          return HttpMessage(400, "the store state must be Up or Offline");
        }
        return ChangeStoreState(placement, id,
                                state == "Up" ? StoreState::kServing : StoreState::kDecommissioning,
                                "The store's state is updated.");
      });
}

Result<HttpResponse> StartEvicting(placement::Placement& placement, const HttpRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const StoreId id, ParseEvictLeaderScheduler(request.body));
  RUTILE_ASSIGN_OR_RETURN(const auto state, AwaitCurrentState(placement));
  constexpr std::string_view kCreated = "The scheduler is created.";
  // A store that is being decommissioned gives up its leaders anyway.
  if (state->StateOf(id) == StoreState::kDecommissioning) return HttpMessage(200, kCreated);
  return ChangeStoreState(placement, id, StoreState::kDraining, kCreated);
}

// Resumes the store `only` if it is draining, or without it all stores that are.
Result<HttpResponse> StopEvicting(placement::Placement& placement, std::optional<StoreId> only) {
  RUTILE_ASSIGN_OR_RETURN(const auto state, AwaitCurrentState(placement));
  HttpResponse response = HttpMessage(404, "scheduler not found");
  for (const auto& [id, store_state] : state->store_states) {
    if (store_state != StoreState::kDraining || only.value_or(id) != id) continue;
    RUTILE_ASSIGN_OR_RETURN(response, ChangeStoreState(placement, id, StoreState::kServing,
                                                       "The scheduler is removed."));
  }
  return response;
}

Result<HttpResponse> RemoveScheduler(placement::Placement& placement, const HttpRequest& request) {
  const std::string prefix = std::string(kEvictLeaderScheduler) + "-";
  const std::string_view name = request.captures[0];
  if (name == kEvictLeaderScheduler) return StopEvicting(placement, std::nullopt);
  if (!name.starts_with(prefix)) return HttpMessage(400, kSchedulerAdvice);
  RUTILE_ASSIGN_OR_RETURN(const StoreId id, ParseStoreId(name.substr(prefix.size())));
  return StopEvicting(placement, id);
}

// Tools add and remove one scheduler, which moves all leaders off the stores that it lists.
void AddSchedulerRoutes(PdApi& api, placement::Placement& placement) {
  const std::string config = "scheduler-config/" + std::string(kEvictLeaderScheduler);
  api.Get(config + "/list", [&placement](const HttpRequest&) {
    return HttpResponse{.body = PdEvictedStores(placement.Stores())};
  });
  api.OperatorChange("POST", "schedulers", std::bind_front(StartEvicting, std::ref(placement)));
  api.OperatorChange("POST", config + "/config",
                     std::bind_front(StartEvicting, std::ref(placement)));
  api.OperatorChange("DELETE", "schedulers/{}",
                     std::bind_front(RemoveScheduler, std::ref(placement)));
  api.OperatorChange("DELETE", config + "/delete/{}",
                     [&placement](const HttpRequest& request) -> Result<HttpResponse> {
                       RUTILE_ASSIGN_OR_RETURN(const StoreId id, ParseStoreId(request.captures[0]));
                       return StopEvicting(placement, id);
                     });
}

}  // namespace

void AddPdNodeRoutes(PdApi& api, const std::shared_ptr<StoreCaller>& stores) {
  AddMemberRoutes(api, stores);
  AddStoreRoutes(api, stores->node());
  AddStoreLabelRoutes(api, stores->node());
  AddSchedulerRoutes(api, stores->node().placement());
}

}  // namespace rutile::rpc
