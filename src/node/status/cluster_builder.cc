#include "node/status/cluster_builder.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "schedule/balance/stuck_operations.h"
#include "schedule/load/load_monitor.h"

namespace rutile::node {
namespace {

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
  std::vector<StuckRegion> listed = {};
};

// Builds the status of one cluster view. It is used once, on one thread.
class ClusterStatusBuilder {
 public:
  ClusterStatusBuilder(const placement::Placement& placement, const schedule::ClusterInfo& cluster,
                       Duration max_down_time)
      : placement_(placement),
        cluster_(cluster),
        max_down_time_(max_down_time),
        stuck_(cluster.stores.size()) {}

  ClusterStatus Build() {
    for (std::size_t i = 0; i < cluster_.regions.size(); ++i)
      RecordIfStuck(static_cast<std::uint32_t>(i));
    ClusterStatus status{.cluster = placement_.cluster(),
                         .replicas = cluster_.view.voters,
                         .regions = cluster_.regions.size(),
                         .moves_under_way = cluster_.in_progress.size()};
    if (const auto leader = placement_.Leader()) status.placement_leader = leader->name;
    for (std::size_t i = 0; i < cluster_.stores.size(); ++i) status.nodes.push_back(ListNode(i));
    for (const Operator& op : cluster_.in_progress) {
      if (status.moves.size() == kMaxListed) break;
      status.moves.push_back(ListMove(op));
    }
    return status;
  }

 private:
  using State = ClusterView::Store::State;

  const std::string& NameOf(ClusterView::StoreIndex store) const {
    return cluster_.stores[store].info.name;
  }

  // Records the region at `index` as stuck on each store that it should leave but cannot.
  void RecordIfStuck(std::uint32_t index) {
    const ClusterView::Region& region = cluster_.view.regions[index];
    const RegionId id = cluster_.regions[index].region.id;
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
      if (stuck.listed.size() < kMaxListed) stuck.listed.push_back({.region = id, .why = why});
    }
  }

  ListedNode ListNode(std::size_t i) const {
    const placement::StoreStatus& store = cluster_.stores[i];
    const ClusterView::Store& view = cluster_.view.stores[i];
    const schedule::ClusterInfo::StoreTotals& totals = cluster_.totals[i];
    const bool is_disconnected = view.is_disconnected || store.heartbeat_age > kNodeDownAfter;
    const auto is_here = [&](const placement::Member& member) {
      return member.store == store.info.id;
    };
    const char* const health = is_disconnected ? "silent" : "up";
    ListedNode node{.store = store.info.id,
                    .name = store.info.name,
                    .address = store.info.address,
                    .status_address = store.heartbeat.status_address,
                    .tikv_version = store.info.version,
                    .rutile_version = std::string(store.RutileVersion()),
                    .commit = store.heartbeat.process_info.commit,
                    .started_ms = store.heartbeat.process_info.started_ms,
                    .zone = std::string(placement::LabelValue(store.labels, placement::kZoneLabel)),
                    .labels = store.labels,
                    .state = std::string(Name(store.state)),
                    .health = view.state == State::kDown ? "dead" : health,
                    .is_placement_member = std::ranges::any_of(members_, is_here),
                    .regions = totals.regions,
                    .leaders = totals.leaders,
                    .bytes = totals.bytes,
                    .free_bytes = store.heartbeat.free_mib * kMib,
                    .requests_per_second = store.heartbeat.load.requests_per_second,
                    .write_p99_seconds = MicrosToSeconds(store.heartbeat.load.write_p99_us),
                    .read_p99_seconds = MicrosToSeconds(store.heartbeat.load.read_p99_us),
                    .stuck_regions = stuck_[i].regions,
                    .stuck = stuck_[i].listed,
                    .disk = std::string(ToString(store.heartbeat.disk))};
    if (store.heartbeat_age) node.silent_seconds = ToSeconds(*store.heartbeat_age);
    if (store.state == StoreState::kDecommissioning && totals.regions == 0) {
      node.removal_waits = operations_.WhyEmptyNodeStays(static_cast<ClusterView::StoreIndex>(i),
                                                         node.is_placement_member);
    }
    return node;
  }

  ListedMove ListMove(const Operator& op) const {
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
      return store == ClusterView::kNoStore ? std::nullopt : std::optional(NameOf(store));
    };
    const RegionId region = cluster_.regions[op.region].region.id;
    return {.region = region,
            .bytes = placement_.regions().BytesOf(region),
            .from = name(op.from),
            .to = name(op.to),
            .why = why,
            .stuck = operations_.WhyMoveIsStuck(op)};
  }

  const placement::Placement& placement_;
  const schedule::ClusterInfo& cluster_;
  const Duration max_down_time_;
  const schedule::StuckOperations operations_{cluster_};
  const std::vector<placement::Member> members_ = placement_.members();
  std::vector<StuckRegions> stuck_;  // Indexed like `cluster_.stores`.
};

}  // namespace

ClusterStatus BuildClusterStatus(const placement::Placement& placement,
                                 const schedule::ClusterInfo& cluster, Duration max_down_time,
                                 const Health& health,
                                 const std::vector<placement::NodeLoad>& history) {
  ClusterStatus status = ClusterStatusBuilder(placement, cluster, max_down_time).Build();
  status.health = ToHealthStatus(health);
  status.history.seconds_apart = ToSeconds(schedule::LoadMonitor::kInterval);
  for (const placement::NodeLoad& load : history) {
    status.history.requests_per_second.push_back(load.requests_per_second);
    status.history.write_p99_seconds.push_back(MicrosToSeconds(load.write_p99_us));
    status.history.read_p99_seconds.push_back(MicrosToSeconds(load.read_p99_us));
  }
  return status;
}

}  // namespace rutile::node
