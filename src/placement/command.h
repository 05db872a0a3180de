#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <variant>

#include "base/ids.h"
#include "base/status.h"
#include "placement/etcd/commands.h"
#include "placement/state.h"

// The commands in the Raft log of the placement group. Applying a command yields a string as its
// result, which is empty unless the command's comment says otherwise.
// docs/internals/formats/placement.md gives the encoding.
namespace rutile::placement {

// Registers a store or updates its record. It has no effect on a tombstone store.
struct PutStore {
  StoreInfo store = {};
};

// Reserves `count` consecutive ids. The result is the first of them, in decimal.
struct AllocateIds {
  std::uint64_t count = 1;
};

// Raises the TSO's persisted upper bound. The bound never decreases.
struct RaiseTimestampBound {
  std::uint64_t bound_ms = 0;
};

// Raises the GC safe point. The result is the safe point now in force, in decimal.
struct RaiseGcSafePoint {
  std::uint64_t safe_point = 0;
};

// Sets a service's safe point, unless that is below the lowest one in force. The result is encoded
// with EncodeLowestSafePoint().
struct SetServiceSafePoint {
  std::string service = {};
  ServiceSafePoint point = {};  // An expiry time in the past removes the safe point.
  std::uint64_t now_seconds = 0;
};

// Writes one etcd key outside of a transaction. Unlike EtcdCommand, it is available at every
// cluster version.
struct PutValue {
  std::string key = {};
  std::optional<std::string> value = {};  // If it is absent, the key is deleted.
};

// Acts like PutValue if the key has the expected value. The result is "1" on a match, otherwise
// "0".
struct CompareAndPutValue {
  std::string key = {};
  std::optional<std::string> expected = {};  // If it is absent, the key must not exist.
  std::optional<std::string> value = {};
};

// Creates a keyspace. The result is encoded with EncodeKeyspaceOutcome().
struct CreateKeyspace {
  std::string name = {};
  std::map<std::string, std::string> config = {};
  std::uint64_t now_seconds = 0;
};

// Changes the state of a keyspace. The result is encoded with EncodeKeyspaceOutcome().
struct SetKeyspaceState {
  std::uint32_t id = 0;
  Keyspace::State state = Keyspace::State::kEnabled;
  std::uint64_t now_seconds = 0;
};

// Raises the cluster version. The version never decreases.
struct RaiseClusterVersion {
  std::uint64_t version = 0;
};

// Records an operator and allocates the id of its new peer. It has no effect if the region already
// has an operator.
struct BeginMove {
  RegionId region = {};
  Move move = {};
};

// Removes the operator of a region.
struct EndMove {
  RegionId region = {};
};

// Registers a joining store. If the store is rejected, the result is the reason.
struct AddStore {
  StoreInfo store = {};
};

// Changes the state of a store. It has no effect on a tombstone store.
struct SetStoreState {
  StoreId store = {};
  StoreState state = StoreState::kServing;
};

// Changes the labels of a store, in the order of the fields. It has no effect on a tombstone store.
struct SetStoreLabels {
  StoreId store = {};
  std::optional<Labels> configured = {};  // See StoreLabels::Configure().
  bool removes_all = false;
  Labels changes = {};  // See StoreLabels::Change().

  StoreLabels AppliedTo(const State& state) const;
};

// Sets the replication factor.
struct SetReplicas {
  std::uint64_t count = 0;
};

// Changes a setting if the settings are still at `revision`. The result is "1" on a match,
// otherwise "0".
struct PutSetting {
  std::uint64_t revision = 0;
  std::string name = {};
  std::optional<std::string> value = {};  // If it is absent, the setting is deleted.
};

// Changes the placement rules if they are still at `revision`, and if `put` matches too. The result
// is "1" on a match, otherwise "0". PrepareRuleChange() makes this command.
struct ChangeRules {
  std::uint64_t revision = 0;
  std::string patch = {};      // It is encoded with EncodeRulePatch().
  std::uint64_t replicas = 0;  // Unless it is zero, it becomes the replication factor.
  std::optional<CompareAndPutValue> put = {};
};
// EtcdCommand is a request of the etcd API. Its result is encoded with EncodeEtcdOutcome().
// The order of the alternatives is part of the encoding.
using Command =
    std::variant<PutStore, AllocateIds, RaiseTimestampBound, RaiseGcSafePoint, SetServiceSafePoint,
                 PutValue, CompareAndPutValue, CreateKeyspace, SetKeyspaceState,
                 RaiseClusterVersion, BeginMove, EndMove, AddStore, SetStoreState, SetReplicas,
                 PutSetting, EtcdCommand, ChangeRules, SetStoreLabels>;

std::string EncodeCommand(const Command& command);
Result<Command> DecodeCommand(std::string_view bytes);

// Returns the lowest cluster version at which the encoded command may be proposed.
std::uint64_t ClusterVersionFor(std::string_view bytes);

}  // namespace rutile::placement
