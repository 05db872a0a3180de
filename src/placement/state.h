#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "base/ids.h"
#include "base/status.h"
#include "codec/integers.h"
#include "placement/cluster/cluster_version.h"
#include "placement/cluster/labels.h"
#include "placement/cluster/move.h"
#include "placement/etcd/etcd_store.h"
#include "placement/keyspace/keyspace.h"
#include "placement/settings.h"

namespace rutile::placement {

class RuleSet;

// The registration record of a node, like PD's metapb::Store.
struct StoreInfo {
  StoreId id = {};
  std::string name = {};
  std::string address = {};  // The host:port that clients connect to.
  std::string version = {};

  friend bool operator==(const StoreInfo&, const StoreInfo&) = default;
};

// The lifecycle state of a store. The values are stored on disk.
enum class StoreState : std::uint8_t {
  kServing = 0,
  kDraining = 1,         // Its leaders are moved to other stores.
  kDecommissioning = 2,  // Its replicas are moved to other stores (PD's Offline).
  kTombstone = 3,        // It was removed from the cluster. This state is final.
  kPreparing = 4,        // It is new and serves, but does not have its share of the data yet.
};
// Returns whether a store in this state may receive leaders and replicas.
inline bool IsServing(StoreState state) {
  return state == StoreState::kServing || state == StoreState::kPreparing;
}

// A service's claim on old MVCC versions: GC does not pass `safe_point` until `expires_at`.
struct ServiceSafePoint {
  std::uint64_t safe_point = 0;
  std::uint64_t expires_at = 0;  // Seconds since the Unix epoch, or kNever.

  static constexpr std::uint64_t kNever = ~std::uint64_t{0};
  friend bool operator==(const ServiceSafePoint&, const ServiceSafePoint&) = default;
};

// The replicated state of placement. It is small and rarely written. Routes are not part of it,
// because the regions' leaders report them in their heartbeats.
//
// StateMachine publishes it as an immutable snapshot, which any thread may read.
struct State {
  std::map<StoreId, StoreInfo> stores = {};
  std::uint64_t next_id = kFirstFreeId;
  std::uint64_t timestamp_bound_ms = 0;  // All granted timestamps have a lower physical part.
  std::uint64_t gc_safe_point = 0;
  std::map<std::string, ServiceSafePoint> service_safe_points = {};
  // The keys that clients store through the etcd API and PD's MetaStorage.
  EtcdStore etcd = {};
  Keyspaces keyspaces = NewKeyspaces();
  std::uint64_t cluster_version = cluster_version::kFirst;
  std::map<RegionId, Move> moves = {};              // The replica moves in progress.
  std::map<StoreId, StoreState> store_states = {};  // Stores in kServing have no entry.
  std::map<StoreId, StoreLabels> store_labels = {};
  std::uint64_t replicas = 0;  // The replication factor, or zero if it has not been set yet.
  std::shared_ptr<const Settings> settings = std::make_shared<const Settings>();
  std::shared_ptr<const RuleSet> rules = {};  // It may be null, so read it with RuleSet::Of().

  StoreState StateOf(StoreId store) const {
    const auto found = store_states.find(store);
    return found == store_states.end() ? StoreState::kServing : found->second;
  }

  StoreLabels LabelsOf(StoreId store) const {
    const auto found = store_labels.find(store);
    return found == store_labels.end() ? StoreLabels() : found->second;
  }

  // Lower ids are reserved for the stores, groups and peers that a new cluster is bootstrapped
  // with.
  static constexpr std::uint64_t kFirstFreeId = 1000;
};

// Returns the reason why the store cannot join the cluster, or an empty string if it can.
std::string ExplainJoinRejection(const State& state, const StoreInfo& joining);

// The service with the lowest unexpired safe point. If no service holds GC back, it is the GC
// worker itself (kGcWorker). Unless the GC worker has set a safe point of its own, it is at the GC
// safe point and never expires.
struct LowestSafePoint {
  std::string service = {};
  ServiceSafePoint point = {};

  friend bool operator==(const LowestSafePoint&, const LowestSafePoint&) = default;
};
inline constexpr std::string_view kGcWorker = "gc_worker";
LowestSafePoint FindLowestSafePoint(const State& state, std::uint64_t now_seconds);
std::string EncodeLowestSafePoint(const LowestSafePoint& lowest);
Result<LowestSafePoint> DecodeLowestSafePoint(std::string_view bytes);

}  // namespace rutile::placement
