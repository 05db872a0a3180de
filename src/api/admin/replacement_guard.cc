#include "api/admin/replacement_guard.h"

#include <fmt/core.h>

#include <optional>
#include <set>
#include <string>
#include <utility>

#include "placement/cluster/replacement.h"

namespace rutile::rpc {
namespace {

// Stores send a heartbeat every second.
constexpr Duration kMinHeartbeatAgeToReplace = Seconds(5);
// This is shorter than kMinHeartbeatAgeToReplace, so that a store that died together with the
// replaced one does not count as live.
constexpr Duration kMaxHeartbeatAgeOfLiveStore = Seconds(3);

// Returns placement's region and all data regions, or nullopt while some key range has no known
// region.
std::optional<std::vector<store::Region>> AllKnownRegions(node::Node& node) {
  const std::optional<store::LeaseState> lease =
      node.regions().GetLeaseState(store::kPlacementRegion);
  if (!lease || lease->region->IsUninitialized()) return std::nullopt;
  std::vector<store::Region> regions = {*lease->region};
  std::string end;
  for (placement::Route& route : node.placement().regions().ScanRoutes("", "", 0)) {
    if (route.region.start_key != end) return std::nullopt;
    end = route.region.end_key;
    regions.push_back(std::move(route.region));
  }
  if (regions.size() == 1 || !end.empty()) return std::nullopt;
  return regions;
}

}  // namespace

Duration ReplacementGuard::TimeSinceHeartbeat(const placement::StoreStatus& store) {
  if (store.heartbeat_age) return *store.heartbeat_age;
  const Instant now = node_.cluster_clock().Now();
  MutexLock lock(mutex_);
  return now - first_checked_.try_emplace(store.info.id, now).first->second;
}

Status ReplacementGuard::Check(const std::vector<placement::StoreStatus>& replaced) {
  std::set<StoreId> ids;
  std::string described;
  std::string lost_names;
  for (const placement::StoreStatus& store : replaced) {
    const std::string name = store.info.name + " (store " + ToString(store.info.id) + ")";
    if (TimeSinceHeartbeat(store) < kMinHeartbeatAgeToReplace) {
      return Status(Code::kUnavailable,
                    fmt::format("node {} has this name or address and may still be running; it is "
                                "replaced once it has sent no heartbeat for {} s",
                                name, ToMilliseconds(kMinHeartbeatAgeToReplace) / 1000));
    }
    ids.insert(store.info.id);
    described += (described.empty() ? "" : " and ") + name;
    lost_names += " " + store.info.name;
  }
  std::set<StoreId> live;
  std::string down;
  for (const placement::StoreStatus& store : node_.placement().Stores()) {
    if (store.heartbeat_age && *store.heartbeat_age <= kMaxHeartbeatAgeOfLiveStore) {
      live.insert(store.info.id);
    } else if (!ids.contains(store.info.id)) {
      down += " " + store.info.name;
    }
  }
  const std::optional<std::vector<store::Region>> regions = AllKnownRegions(node_);
  const Status status =
      regions ? placement::CheckMajoritiesWithout(*regions, ids, live)
              : Status(Code::kUnavailable, "some keys have no region with a known leader");
  if (status.ok()) return {};
  std::string steps = "start that node with its old data directory";
  if (status.code() == Code::kUnavailable && !down.empty()) {
    steps += ", or start" + down;
    lost_names += down;
  }
  return status.WithMessage(
      "this empty node would replace " + described +
      ", whose data is still needed: " + std::string(status.message()) + ". Nothing was changed; " +
      steps + ". If the data is permanently lost, run `rutile recover" + lost_names + "`");
}

}  // namespace rutile::rpc
