#include "rpc/admin/replacement_guard.h"

#include <fmt/core.h>

#include <optional>
#include <set>
#include <string>
#include <utility>

#include "placement/cluster/replacement.h"

namespace rutile::rpc {
namespace {

// Nodes report every second.
constexpr Duration kMinSilenceToReplace = Seconds(5);
// This is shorter, so that a store that died together with the replaced one does not count as live.
constexpr Duration kMaxSilenceOfLiveStore = Seconds(3);

// Returns placement's group and all regions, or nothing while a key range has no known region.
std::optional<std::vector<store::Region>> AllKnownRegions(node::Node& node) {
  const std::optional<store::GateState> gate = node.store().Gate(store::kPlacementRegion);
  if (!gate || gate->region->IsWaiting()) return std::nullopt;
  std::vector<store::Region> regions = {*gate->region};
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

Duration ReplacementGuard::SilenceOf(const placement::StoreStatus& store) {
  if (store.silent_for) return *store.silent_for;
  const Instant now = node_.cluster_clock().Now();
  MutexLock lock(mutex_);
  return now - first_asked_.try_emplace(store.info.id, now).first->second;
}

Status ReplacementGuard::Check(const std::vector<placement::StoreStatus>& replaced) {
  std::set<StoreId> ids;
  std::string described;
  std::string lost_names;
  for (const placement::StoreStatus& store : replaced) {
    const std::string name = store.info.name + " (store " + ToString(store.info.id) + ")";
    if (SilenceOf(store) < kMinSilenceToReplace) {
      return Status(Code::kUnavailable,
                    fmt::format("node {} has this name or address and may still be running; it is "
                                "replaced when it has been silent for {} s",
                                name, ToMilliseconds(kMinSilenceToReplace) / 1000));
    }
    ids.insert(store.info.id);
    described += (described.empty() ? "" : " and ") + name;
    lost_names += " " + store.info.name;
  }
  std::set<StoreId> live;
  std::string down;
  for (const placement::StoreStatus& store : node_.placement().Stores()) {
    if (store.silent_for && *store.silent_for <= kMaxSilenceOfLiveStore) {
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
  return Status(status.code(),
                "this empty node would replace " + described + ", whose data is still needed: " +
                    std::string(status.message()) + ". Nothing was changed; " + steps +
                    ". If the data is lost for good, run `rutile recover" + lost_names + "`");
}

}  // namespace rutile::rpc
