#include "node/cluster_json.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <nlohmann/json.hpp>
#include <optional>
#include <vector>

#include "base/json.h"
#include "node/health/health_json.h"
#include "schedule/balance/stuck_operations.h"
#include "schedule/load/load_monitor.h"

namespace rutile::node {
namespace {

using Json = nlohmann::ordered_json;
using placement::StoreState;
using schedule::ClusterView;
using schedule::Operator;

constexpr std::uint64_t kMib = std::uint64_t{1} << 20;
// Lists are capped at this length. Separate fields give the full counts.
constexpr std::size_t kMaxListed = 100;

std::string_view Name(StoreState state) {
  switch (state) {
    case StoreState::kServing: return "serving";
    case StoreState::kDraining: return "draining";
    case StoreState::kDecommissioning: return "leaving";
    case StoreState::kTombstone: return "gone";
    case StoreState::kPreparing: return "filling";
  }
  return "";
}

double MicrosToSeconds(std::uint64_t us) { return static_cast<double>(us) / 1e6; }

// The regions whose replica or leader should move off one node but cannot.
struct StuckRegions {
  std::uint64_t regions = 0;
  Json why = Json::array();
};

// Builds the JSON object for one cluster view. It is used once, on one thread.
class ClusterJsonBuilder {
 public:
  ClusterJsonBuilder(const placement::Placement& placement, const schedule::ClusterInfo& cluster,
                     Duration max_down_time)
      : placement_(placement),
        cluster_(cluster),
        max_down_time_(max_down_time),
        stuck_(cluster.stores.size()) {}

  Json Build() {
    for (std::size_t i = 0; i < cluster_.regions.size(); ++i)
      RecordIfStuck(static_cast<std::uint32_t>(i));
    const std::optional<placement::Member> leader = placement_.Leader();
    Json json = {{"cluster_id", placement_.cluster().value()},
                 {"placement_leader", leader ? Json(leader->name) : Json(nullptr)},
                 {"replicas", cluster_.view.voters},
                 {"regions", cluster_.regions.size()},
                 {"nodes", Json::array()},
                 {"moves", Json::array()},
                 {"moves_under_way", cluster_.in_progress.size()}};
    for (std::size_t i = 0; i < cluster_.stores.size(); ++i) json["nodes"].push_back(NodeJson(i));
    for (const Operator& op : cluster_.in_progress) {
      if (json["moves"].size() == kMaxListed) break;
      json["moves"].push_back(MoveJson(op));
    }
    return json;
  }

 private:
  using State = ClusterView::Store::State;

  const std::string& NameOf(ClusterView::StoreIndex store) const {
    return cluster_.stores[store].info.name;
  }

  // Records the region at `index` as stuck on each store that it should leave but cannot.
  void RecordIfStuck(std::uint32_t index) {
    const ClusterView::Region& region = cluster_.view.regions[index];
    const std::uint64_t id = cluster_.regions[index].region.id.value();
    for (const ClusterView::StoreIndex store : region.replicas()) {
      const State state = cluster_.view.stores[store].state;
      const bool is_decommissioning = cluster_.stores[store].state == StoreState::kDecommissioning;
      const bool is_draining_leader = cluster_.stores[store].state == StoreState::kDraining &&
                                      store == region.leader_store() &&
                                      cluster_.regions[index].leader;
      std::string why;
      if (is_decommissioning || state == State::kDown) {
        why = operations_.WhyReplicaStays(index);
      } else if (is_draining_leader) {
        why = operations_.WhyLeaderStays(index);
      }
      if (why.empty()) continue;
      StuckRegions& stuck = stuck_[store];
      ++stuck.regions;
      if (stuck.why.size() < kMaxListed) stuck.why.push_back({{"region", id}, {"why", why}});
    }
  }

  Json NodeJson(std::size_t i) const {
    const placement::StoreStatus& store = cluster_.stores[i];
    const ClusterView::Store& view = cluster_.view.stores[i];
    const schedule::ClusterInfo::StoreTotals& totals = cluster_.totals[i];
    const bool is_disconnected = view.is_disconnected || store.heartbeat_age > kNodeDownAfter;
    Json json = {{"store_id", store.info.id.value()},
                 {"name", store.info.name},
                 {"address", store.info.address},
                 {"status_address", store.heartbeat.status_address},
                 {"version", store.info.version},
                 {"rutile_version", store.RutileVersion()},
                 {"commit", store.heartbeat.process_info.commit},
                 {"started_ms", store.heartbeat.process_info.started_ms},
                 {"zone", placement::LabelValue(store.labels, placement::kZoneLabel)},
                 {"labels", store.labels},
                 {"state", Name(store.state)},
                 {"health", view.state == State::kDown ? "dead"
                            : is_disconnected          ? "silent"
                                                       : "up"}};
    json["silent_seconds"] =
        store.heartbeat_age ? Json(ToSeconds(*store.heartbeat_age)) : Json(nullptr);
    json["is_placement_member"] = std::ranges::any_of(
        members_, [&](const placement::Member& member) { return member.store == store.info.id; });
    json["regions"] = totals.regions;
    json["leaders"] = totals.leaders;
    json["bytes"] = totals.bytes;
    json["free_bytes"] = store.heartbeat.free_mib * kMib;
    json["requests_per_second"] = store.heartbeat.load.requests_per_second;
    json["write_p99_seconds"] = MicrosToSeconds(store.heartbeat.load.write_p99_us);
    json["read_p99_seconds"] = MicrosToSeconds(store.heartbeat.load.read_p99_us);
    json["stuck_regions"] = stuck_[i].regions;
    json["stuck"] = stuck_[i].why;
    json["disk"] = ToString(store.heartbeat.disk);
    if (store.state == StoreState::kDecommissioning && totals.regions == 0) {
      json["removal_waits"] = operations_.WhyEmptyNodeStays(
          static_cast<ClusterView::StoreIndex>(i), json["is_placement_member"].get<bool>());
    }
    return json;
  }

  Json MoveJson(const Operator& op) const {
    const bool has_from = op.from != ClusterView::kNoStore;
    std::string why = "spreads the data";
    if (!has_from) {
      why = "the region has too few replicas";
    } else if (cluster_.view.stores[op.from].state == State::kDown) {
      why = NameOf(op.from) + " is dead";
    } else if (cluster_.stores[op.from].state == StoreState::kDecommissioning) {
      why = NameOf(op.from) + " leaves";
    } else if (schedule::HasFailedDisk(cluster_.stores[op.from], max_down_time_)) {
      why = "the disk of " + NameOf(op.from) + " has been blocked for too long";
    } else if (op.kind == Operator::Kind::kRemove) {
      why = "the region has too many replicas";
    } else if (op.kind == Operator::Kind::kDemote) {
      why = "a placement rule asks for a learner";
    }
    const auto name = [&](ClusterView::StoreIndex store) {
      return store == ClusterView::kNoStore ? Json(nullptr) : Json(NameOf(store));
    };
    return {{"region", cluster_.regions[op.region].region.id.value()},
            {"bytes", placement_.regions().BytesOf(cluster_.regions[op.region].region.id)},
            {"from", name(op.from)},
            {"to", name(op.to)},
            {"why", why},
            {"stuck", operations_.WhyMoveIsStuck(op)}};
  }

  const placement::Placement& placement_;
  const schedule::ClusterInfo& cluster_;
  const Duration max_down_time_;
  const schedule::StuckOperations operations_{cluster_};
  const std::vector<placement::Member> members_ = placement_.members();
  std::vector<StuckRegions> stuck_;  // Indexed like `cluster_.stores`.
};

}  // namespace

std::string ClusterJson(const placement::Placement& placement, const schedule::ClusterInfo& cluster,
                        Duration max_down_time, const Health& health,
                        const std::vector<placement::NodeLoad>& history) {
  Json json = ClusterJsonBuilder(placement, cluster, max_down_time).Build();
  json.update(ParseJson<Json>(HealthJson(health)));
  json["history"] = {{"seconds_apart", ToSeconds(schedule::LoadMonitor::kInterval)},
                     {"requests_per_second", Json::array()},
                     {"write_p99_seconds", Json::array()},
                     {"read_p99_seconds", Json::array()}};
  for (const placement::NodeLoad& load : history) {
    json["history"]["requests_per_second"].push_back(load.requests_per_second);
    json["history"]["write_p99_seconds"].push_back(MicrosToSeconds(load.write_p99_us));
    json["history"]["read_p99_seconds"].push_back(MicrosToSeconds(load.read_p99_us));
  }
  return DumpJson(json);
}

}  // namespace rutile::node
