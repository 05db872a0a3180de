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
#include "placement/cluster/move.h"
#include "placement/etcd/etcd_store.h"
#include "placement/keyspace/keyspace.h"
#include "placement/settings.h"

namespace rutile::placement {

// A node of the cluster as placement knows it.
struct StoreInfo {
  StoreId id = {};
  std::string name = {};
  std::string address = {};  // Where clients dial: host:port.
  std::string version = {};

  friend bool operator==(const StoreInfo&, const StoreInfo&) = default;
};

// What is wanted of a store, and what has become of it.
enum class StoreState : std::uint8_t {
  kServing = 0,
  kDraining = 1,  // It is to lead nothing.
  kLeaving = 2,   // It is to have nothing.
  kGone = 3,      // It has nothing, and never will again.
  kFilling = 4,   // It serves, and does not have its share yet.
};
inline bool Serves(StoreState state) {
  return state == StoreState::kServing || state == StoreState::kFilling;
}

// A service that needs old versions: collection of garbage stops at `safe_point` until
// `expires_at`.
struct ServiceSafePoint {
  std::uint64_t safe_point = 0;
  std::uint64_t expires_at = 0;  // Seconds since 1970; kNever: it does not.

  static constexpr std::uint64_t kNever = ~std::uint64_t{0};
  friend bool operator==(const ServiceSafePoint&, const ServiceSafePoint&) = default;
};

// What placement replicates. Small and rarely written; routes are not in it, they are reported by
// the regions' leaders again and again.
struct State {
  std::map<StoreId, StoreInfo> stores = {};
  std::uint64_t next_id = kFirstFreeId;
  std::uint64_t timestamp_bound_ms = 0;
  std::uint64_t gc_safe_point = 0;
  std::map<std::string, ServiceSafePoint> service_safe_points = {};
  // Small values that clients keep with placement (the etcd corner of the protocol).
  Values values = {};
  Keyspaces keyspaces = NewKeyspaces();
  std::uint64_t cluster_version = cluster_version::kFirst;
  std::map<RegionId, Move> moves = {};
  std::map<StoreId, StoreState> store_states = {};  // Without those that just serve.
  std::uint64_t replicas = 0;  // That a region should have; zero: nobody has said it yet.
  std::shared_ptr<const Settings> settings = std::make_shared<const Settings>();

  StoreState StateOf(StoreId store) const {
    const auto found = store_states.find(store);
    return found == store_states.end() ? StoreState::kServing : found->second;
  }

  // Ids below are given to the members, groups and peers of a cluster that begins.
  static constexpr std::uint64_t kFirstFreeId = 1000;
};

// Why such a store cannot join; empty: it can.
std::string WhyNotJoin(const State& state, const StoreInfo& joins);

// The service that holds the collection of garbage back most. Where none does, it is the collector
// itself, kGcWorker, which never expires, at the point up to which it has collected.
struct LowestSafePoint {
  std::string service = {};
  ServiceSafePoint point = {};

  friend bool operator==(const LowestSafePoint&, const LowestSafePoint&) = default;
};
inline constexpr std::string_view kGcWorker = "gc_worker";
LowestSafePoint FindLowestSafePoint(const State& state, std::uint64_t now_seconds);
std::string EncodeLowestSafePoint(const LowestSafePoint& lowest);
Result<LowestSafePoint> DecodeLowestSafePoint(std::string_view bytes);

// These encodings are shared by the commands in the Raft log and the records in the engine. The
// caller checks `reader` for errors.
std::string EncodeStore(const StoreInfo& store);
StoreInfo GetStore(codec::Reader& reader);
std::string EncodeServicePoint(const ServiceSafePoint& point);
std::string EncodeMove(const Move& move);
Move GetMove(codec::Reader& reader);

}  // namespace rutile::placement
