#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "base/ids.h"
#include "base/mutex.h"
#include "base/status.h"
#include "placement/cluster/cluster_version.h"
#include "placement/cluster/move.h"
#include "placement/etcd/commands.h"
#include "placement/etcd/values.h"
#include "placement/keyspace/keyspace.h"
#include "placement/settings.h"
#include "store/apply/state_machine.h"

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

// The commands in the placement group's log.
struct PutStore {
  StoreInfo store = {};
};
struct AllocateIds {  // Result: the first of `count`, as decimal text.
  std::uint64_t count = 1;
};
struct RaiseTimestampBound {
  std::uint64_t bound_ms = 0;
};
struct RaiseGcSafePoint {  // Result: the safe point now in force, as decimal text.
  std::uint64_t safe_point = 0;
};
struct SetServiceSafePoint {  // Refused below the lowest in force. Result: EncodeLowestSafePoint.
  std::string service = {};
  ServiceSafePoint point = {};  // An expiry in the past removes it.
  std::uint64_t now_seconds = 0;
};
// Earlier versions had these two for all that clients put; now they are for what has no part in
// transactions of values.
struct PutValue {
  std::string key = {};
  std::optional<std::string> value = {};  // Nothing: delete.
};
// Does what PutValue does if the key has the value `expected` (nothing: has none). Result: "1" if
// it had, else "0".
struct CompareAndPutValue {
  std::string key = {};
  std::optional<std::string> expected = {};
  std::optional<std::string> value = {};
};
struct CreateKeyspace {  // Result: EncodeKeyspaceOutcome, as of the next.
  std::string name = {};
  std::map<std::string, std::string> config = {};
  std::uint64_t now_seconds = 0;
};
struct SetKeyspaceState {
  std::uint32_t id = 0;
  Keyspace::State state = Keyspace::State::kEnabled;
  std::uint64_t now_seconds = 0;
};
struct RaiseClusterVersion {
  std::uint64_t version = 0;
};
struct BeginMove {  // Gives the new peer its id. Nothing happens where one is under way.
  RegionId region = {};
  Move move = {};
};
struct EndMove {
  RegionId region = {};
};
struct AddStore {  // One that joins. Result: why it cannot; empty: it has.
  StoreInfo store = {};
};
struct SetStoreState {
  StoreId store = {};
  StoreState state = StoreState::kServing;
};
struct SetReplicas {
  std::uint64_t count = 0;
};
struct PutSetting {  // If the settings still have that revision. Result: "1" if so, else "0".
  std::uint64_t revision = 0;
  std::string name = {};
  std::optional<std::string> value = {};  // Nothing: delete.
};
using Command = std::variant<PutStore, AllocateIds, RaiseTimestampBound, RaiseGcSafePoint,
                             SetServiceSafePoint, PutValue, CompareAndPutValue, CreateKeyspace,
                             SetKeyspaceState, RaiseClusterVersion, BeginMove, EndMove, AddStore,
                             SetStoreState, SetReplicas, PutSetting,
                             ValueCommand>;  // Result of the last: EncodeValueOutcome.

std::string EncodeCommand(const Command& command);
Result<Command> DecodeCommand(std::string_view bytes);
// The version of the cluster from which on such a command may be written.
std::uint64_t ClusterVersionFor(std::string_view bytes);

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

// The placement group's state machine. Apply and Load run on the group's apply executor; View is
// safe from any thread.
class StateMachine final : public store::StateMachine {
 public:
  Result<store::WriteOutcome> Apply(LogId id, std::string_view command,
                                    store::ApplyBatch& batch) override;
  std::vector<store::DataRange> Ranges(const store::Region& region) const override;
  Status Load(engine::KvEngine& engine) override;

  // `listener` runs after each command that has changed values, when View() has them, and must not
  // block. Once, before the first command.
  void WatchValues(std::function<void()> listener) { on_values_ = std::move(listener); }
  // The state after the last applied command; never changes once returned.
  std::shared_ptr<const State> View() const;

 private:
  void Publish(std::shared_ptr<const State> state);

  std::function<void()> on_values_ = [] {};
  mutable Mutex mutex_;
  std::shared_ptr<const State> state_ GUARDED_BY(mutex_) = std::make_shared<const State>();
};

}  // namespace rutile::placement
