// The views of regions. They come from this node's routes, which every leader keeps up to date.

#include <fmt/core.h>

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>
#include <utility>

#include "base/hex.h"
#include "base/printable.h"
#include "codec/api_version.h"
#include "codec/memcomparable.h"
#include "console/api/views.h"
#include "node/health/health.h"
#include "node/health/health_monitor.h"

namespace rutile::rpc::console {
namespace {

using placement::Route;

enum class RegionState : std::uint8_t { kHealthy, kChanging, kUnderReplicated, kUnavailable };
constexpr auto kRegionStateNames =
    std::to_array<const char*>({"healthy", "changing", "under_replicated", "unavailable"});
enum class RegionOrder : std::uint8_t { kKey, kId, kBytes, kRequests };
constexpr auto kRegionOrderNames = std::to_array<const char*>({"key", "id", "bytes", "requests"});

// Describes regions in the light of the nodes' liveness at its construction.
class RegionDescriber {
 public:
  explicit RegionDescriber(node::Node& node)
      : placement_(node.placement()),
        state_(placement_.View()),
        rules_(PoliciesOf(*state_, placement_.replicas())),
        needs_replicas_(node.health().Evaluate().wanted_replicas == placement_.replicas()) {
    for (const placement::StoreStatus& store : placement_.Stores(/*with_tombstones=*/true)) {
      names_[store.info.id] = store.info.name;
      const bool is_heard = store.heartbeat_age && *store.heartbeat_age <= node::kNodeDownAfter;
      if (is_heard || store.info.id == placement_.self()) up_.insert(store.info.id);
    }
  }

  RegionState StateOf(const Route& route) const {
    const std::vector<StoreId> voters = node::RegionLayout::Of(route.region, {}).voters;
    const auto up = static_cast<std::size_t>(
        std::ranges::count_if(voters, [this](StoreId store) { return up_.contains(store); }));
    if (!route.leader || !up_.contains(route.leader->store) || up * 2 <= voters.size()) {
      return RegionState::kUnavailable;
    }
    if (needs_replicas_ && up < node::WantedVoters(*rules_, route.region.start_key))
      return RegionState::kUnderReplicated;
    const bool is_changing =
        route.region.joint || route.region.pending_merge || state_->moves.contains(route.region.id);
    return is_changing ? RegionState::kChanging : RegionState::kHealthy;
  }

  Json Describe(const Route& route) const {
    const store::Region& region = route.region;
    Json peers = Json::array();
    for (const store::Peer& peer : region.peers) {
      peers.push_back({{"id", peer.id.value()},
                       {"node", NameOf(peer.store)},
                       {"role", node::PeerRoleName(peer.role)},
                       {"up", up_.contains(peer.store)}});
    }
    return {{"id", region.id.value()},
            {"start", KeyJson(region.start_key)},
            {"end", KeyJson(region.end_key)},
            {"state", kRegionStateNames[static_cast<std::size_t>(StateOf(route))]},
            {"leader", route.leader ? Json(NameOf(route.leader->store)) : Json()},
            {"peers", std::move(peers)},
            {"bytes", placement_.regions().BytesOf(region.id)},
            {"requests_per_second", placement_.regions().LoadOf(region.id)},
            {"term", route.term.value()},
            {"version", region.epoch.version},
            {"conf_version", region.epoch.conf_version}};
  }

 private:
  std::string NameOf(StoreId store) const {
    const auto found = names_.find(store);
    return found == names_.end() ? "store " + ToString(store) : found->second;
  }

  const placement::Placement& placement_;
  const std::shared_ptr<const placement::State> state_;
  const std::shared_ptr<const placement::PolicyMap> rules_;
  const bool needs_replicas_;  // False for a node that has always been alone.
  std::map<StoreId, std::string> names_;
  std::set<StoreId> up_;
};

// The conditions of a search. A field with its default value is no condition.
struct RegionFilter {
  bool Matches(const Route& route, RegionState its_state) const {
    const store::Region& region = route.region;
    const auto holds = [&region](const std::string& key) { return region.Contains(key); };
    const auto overlaps = [&region](const KeyRange& range) {
      return !range.Intersect({region.start_key, region.end_key}).empty();
    };
    return (id.IsZero() || id == region.id) && (!state || state == its_state) &&
           (store.IsZero() || region.PeerOn(store) != nullptr) &&
           (leader.IsZero() || (route.leader && route.leader->store == leader)) &&
           (stored_key.empty() || holds(stored_key)) &&
           (keyspace.empty() || std::ranges::any_of(keyspace, overlaps)) &&
           (key_forms.empty() || std::ranges::any_of(key_forms, holds));
  }

  RegionId id = {};
  StoreId store = {};
  StoreId leader = {};
  std::optional<RegionState> state = {};
  std::string stored_key = {};
  std::vector<std::string> key_forms = {};  // The forms in which a client's key may be stored.
  std::vector<KeyRange> keyspace = {};  // The stored ranges of its raw and its transactional keys.
};

// Returns the enumerator whose name in `names` is the value of a query parameter, if it has one.
template <class Enum>
Result<std::optional<Enum>> EnumParam(const HttpRequest& request, const std::string& name,
                                      std::span<const char* const> names) {
  const std::string text = request.Param(name).value_or("");
  if (text.empty()) return std::optional<Enum>();
  std::string all;
  for (std::size_t i = 0; i < names.size(); ++i) {
    if (text == names[i]) return std::optional(static_cast<Enum>(i));
    all.append(i == 0 ? "" : ", ").append(names[i]);
  }
  return Status(Code::kInvalidArgument, name + " must be one of " + all);
}

// Selects the regions of the keyspace `name`. Unless `key` is empty, they must hold it as a raw or
// as a transactional key of that keyspace.
Status RestrictToKeyspace(node::Node& node, const std::string& name, const std::string& key,
                          RegionFilter* filter) {
  const std::shared_ptr<const placement::State> state = node.placement().View();
  const placement::Keyspace* keyspace = placement::FindKeyspace(state->keyspaces, name);
  if (keyspace == nullptr || node.identity().api != codec::ApiVersion::kV2)
    return Status(Code::kNotFound, "the cluster has no keyspace named " + Printable(name));
  for (const codec::KeyMode mode : {codec::KeyMode::kRaw, codec::KeyMode::kTransactional}) {
    const std::string prefix = codec::KeyspacePrefix(mode, keyspace->id);
    filter->keyspace.push_back(
        {codec::EncodeMemcomparable(prefix),
         codec::EncodeMemcomparable(codec::KeyspaceEnd(mode, keyspace->id))});
    if (!key.empty()) filter->key_forms.push_back(codec::EncodeMemcomparable(prefix + key));
  }
  return {};
}

Result<RegionFilter> RegionFilterParams(const HttpRequest& request, node::Node& node) {
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t id, NumberParam(request, "id", 0, 1));
  RegionFilter filter{.id = RegionId(id)};
  RUTILE_ASSIGN_OR_RETURN(filter.store, NodeParam(request, "node", node));
  RUTILE_ASSIGN_OR_RETURN(filter.leader, NodeParam(request, "leader", node));
  RUTILE_ASSIGN_OR_RETURN(filter.state,
                          EnumParam<RegionState>(request, "state", kRegionStateNames));
  std::optional<std::string> stored = FromHex(request.Param("hex").value_or(""));
  if (!stored) return Status(Code::kInvalidArgument, "hex must be pairs of hexadecimal digits");
  filter.stored_key = *std::move(stored);
  RUTILE_ASSIGN_OR_RETURN(const std::string key, ParseKeyText(request.Param("key").value_or("")));
  if (const std::string name = request.Param("keyspace").value_or(""); !name.empty()) {
    RUTILE_RETURN_IF_ERROR(RestrictToKeyspace(node, name, key, &filter));
    return filter;
  }
  if (key.empty()) return filter;
  filter.key_forms.push_back(codec::EncodeMemcomparable(key));
  if (node.identity().api == codec::ApiVersion::kV1) filter.key_forms.push_back(key);
  return filter;
}

std::uint64_t SortValueOf(const placement::RegionDirectory& regions, RegionId id,
                          RegionOrder order) {
  switch (order) {
    case RegionOrder::kId: return id.value();
    case RegionOrder::kBytes: return regions.BytesOf(id);
    case RegionOrder::kRequests: return regions.LoadOf(id);
    case RegionOrder::kKey: break;
  }
  return 0;
}

}  // namespace

Result<Json> RegionsView(Gatherer& cluster, const HttpRequest& request) {
  constexpr auto kDirections = std::to_array<const char*>({"asc", "desc"});
  node::Node& node = cluster.node();
  RUTILE_ASSIGN_OR_RETURN(const RegionFilter filter, RegionFilterParams(request, node));
  RUTILE_ASSIGN_OR_RETURN(const auto order,
                          EnumParam<RegionOrder>(request, "sort", kRegionOrderNames));
  RUTILE_ASSIGN_OR_RETURN(const auto is_descending, EnumParam<bool>(request, "order", kDirections));
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t offset, NumberParam(request, "offset", 0));
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t limit, NumberParam(request, "limit", 50, 1, 500));

  const placement::RegionDirectory& regions = node.placement().regions();
  const std::vector<Route> routes = AllRoutes(node);
  const RegionDescriber describer(node);
  std::array<std::size_t, kRegionStateNames.size()> counts = {};
  // Each match has its sort value and its index in `routes`, so ties are in key order.
  std::vector<std::pair<std::uint64_t, std::size_t>> matches;
  for (std::size_t i = 0; i < routes.size(); ++i) {
    const RegionState state = describer.StateOf(routes[i]);
    ++counts[static_cast<std::size_t>(state)];
    if (!filter.Matches(routes[i], state)) continue;
    matches.emplace_back(
        SortValueOf(regions, routes[i].region.id, order.value_or(RegionOrder::kKey)), i);
  }
  std::ranges::sort(matches);
  if (is_descending.value_or(false)) std::ranges::reverse(matches);

  Json json = {{"total", routes.size()}, {"matched", matches.size()}, {"offset", offset}};
  for (std::size_t i = 0; i < counts.size(); ++i) json["states"][kRegionStateNames[i]] = counts[i];
  json["regions"] = Json::array();
  for (std::size_t i = offset; i < matches.size() && i - offset < limit; ++i) {
    json["regions"].push_back(describer.Describe(routes[matches[i].second]));
  }
  return json;
}

Result<Json> RegionView(Gatherer& cluster, const HttpRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t id, NumberParam(request, "id", 0));
  if (id == 0) return Status(Code::kInvalidArgument, "id must be the id of a region");
  const std::optional<Route> route = cluster.node().placement().regions().FindRoute(RegionId(id));
  if (!route) {
    return Status(Code::kNotFound,
                  fmt::format("no data region has id {}; it may have been merged", id));
  }
  std::set<StoreId> stores;
  for (const store::Peer& peer : route->region.peers) stores.insert(peer.store);
  GatherRequest wanted;
  wanted.set_part(GatherRequest::REPLICA);
  wanted.set_region(id);
  const Gathered gathered = cluster.Gather(wanted, stores);
  Json replicas = Json::array();
  for (auto& [name, replica] : gathered.json()) {
    if (!replica.is_object()) continue;
    replica["node"] = name;
    replicas.push_back(std::move(replica));
  }
  return Json{{"region", RegionDescriber(cluster.node()).Describe(*route)},
              {"replicas", std::move(replicas)},
              {"unreachable", gathered.unreachable}};
}

}  // namespace rutile::rpc::console
