#include "placement/state_machine.h"

#include <algorithm>
#include <charconv>
#include <utility>

#include "codec/fields.h"
#include "codec/keys.h"
#include "placement/etcd/apply.h"
#include "placement/rules/rule_set.h"
#include "placement/state_fields.h"

namespace rutile::placement {
namespace {

using engine::ColumnFamily;

// The names of the records in the engine, below codec::PlacementKey().
constexpr std::string_view kNextIdKey = "id";
constexpr std::string_view kTimestampBoundKey = "tso";
constexpr std::string_view kGcSafePointKey = "gc";
constexpr std::string_view kClusterVersionKey = "cluster-version";
// Repeats the version from kVersionGuard on, because earlier binaries stop at an unknown record.
constexpr std::string_view kVersionGuardKey = "required-cluster-version";
constexpr std::string_view kReplicasKey = "replicas";
constexpr std::string_view kSettingsKey = "settings";
constexpr std::string_view kStorePrefix = "store/";
constexpr std::string_view kStoreStatePrefix = "store-state/";
constexpr std::string_view kStoreLabelsPrefix = "store-labels/";
constexpr std::string_view kServicePrefix = "service/";
constexpr std::string_view kKeyspacePrefix = "keyspace/";
constexpr std::string_view kMovePrefix = "move/";

std::string PrefixedKey(std::string_view prefix, std::string_view name) {
  return codec::PlacementKey(std::string(prefix) + std::string(name));
}

// Applies a command to the in-memory state and adds the same change to a write batch.
struct Applier {
  State& state;
  engine::WriteBatch& changes;
  Index log_index = {};
  std::string result = {};
  bool is_result_dropped = false;  // True if the result has exceeded EtcdBudget::kApply.

  void PutNumber(std::string_view name, std::uint64_t value) {
    changes.Put(ColumnFamily::kMeta, codec::PlacementKey(name), codec::EncodeFields(value));
  }
  void PutRecord(std::string_view prefix, std::string_view name, const auto& record) {
    changes.Put(ColumnFamily::kMeta, PrefixedKey(prefix, name), codec::EncodeFields(record));
  }
  void operator()(const PutStore& c) {
    if (state.StateOf(c.store.id) == StoreState::kTombstone) return;
    state.stores[c.store.id] = c.store;
    PutRecord(kStorePrefix, ToString(c.store.id), c.store);
  }
  void operator()(const AllocateIds& c) {
    result = std::to_string(state.next_id);
    state.next_id += c.count;
    PutNumber(kNextIdKey, state.next_id);
  }
  void operator()(const RaiseTimestampBound& c) {
    state.timestamp_bound_ms = std::max(state.timestamp_bound_ms, c.bound_ms);
    PutNumber(kTimestampBoundKey, state.timestamp_bound_ms);
  }
  void operator()(const RaiseGcSafePoint& c) {
    state.gc_safe_point = std::max(state.gc_safe_point, c.safe_point);
    result = std::to_string(state.gc_safe_point);
    PutNumber(kGcSafePointKey, state.gc_safe_point);
  }
  void operator()(const SetServiceSafePoint& c) {
    if (c.point.expires_at <= c.now_seconds) {
      state.service_safe_points.erase(c.service);
      changes.Delete(ColumnFamily::kMeta, PrefixedKey(kServicePrefix, c.service));
    } else if (c.point.safe_point >= FindLowestSafePoint(state, c.now_seconds).point.safe_point) {
      state.service_safe_points[c.service] = c.point;
      PutRecord(kServicePrefix, c.service, c.point);
    }
    result = EncodeLowestSafePoint(FindLowestSafePoint(state, c.now_seconds));
  }
  void operator()(const PutValue& c) {
    if (!state.etcd.has_revisions()) return state.etcd.PutUnversioned(c.key, c.value, changes);
    if (c.value) {
      state.etcd.Put(c.key, *c.value, /*lease=*/0, changes);
    } else {
      state.etcd.Delete(c.key, changes);
    }
    state.etcd.EndRevision(changes);
  }
  void operator()(const CompareAndPutValue& c) {
    const EtcdKeyValuePtr found = state.etcd.Find(c.key);
    const bool matches = found == nullptr ? !c.expected : c.expected == found->value;
    if (matches) (*this)(PutValue{.key = c.key, .value = c.value});
    result = matches ? "1" : "0";
  }
  void operator()(const EtcdCommand& c) {
    EtcdBudget results(EtcdBudget::kApply);
    result = EncodeEtcdOutcome(ApplyEtcdCommand(state.etcd, c, log_index, changes, results));
    is_result_dropped = results.exceeded();
  }
  void operator()(const CreateKeyspace& c) {
    PersistKeyspaceOutcome(ApplyCreateKeyspace(&state.keyspaces, c.name, c.config, c.now_seconds));
  }
  void operator()(const SetKeyspaceState& c) {
    PersistKeyspaceOutcome(ApplyKeyspaceState(&state.keyspaces, c.id, c.state, c.now_seconds));
  }
  void operator()(const RaiseClusterVersion& c) {
    state.cluster_version = std::max(state.cluster_version, c.version);
    PutNumber(kClusterVersionKey, state.cluster_version);
    if (state.cluster_version < cluster_version::kVersionGuard) return;
    PutNumber(kVersionGuardKey, state.cluster_version);
  }
  void operator()(const BeginMove& c) {
    if (state.moves.contains(c.region)) return;
    Move& move = state.moves[c.region] = c.move;
    move.peer = PeerId(state.next_id++);
    PutNumber(kNextIdKey, state.next_id);
    PutRecord(kMovePrefix, ToString(c.region), move);
  }
  void operator()(const EndMove& c) {
    if (state.moves.erase(c.region) == 0) return;
    changes.Delete(ColumnFamily::kMeta, PrefixedKey(kMovePrefix, ToString(c.region)));
  }
  void operator()(const AddStore& c) {
    result = ExplainJoinRejection(state, c.store);
    if (!result.empty()) return;
    const bool is_new = !state.stores.contains(c.store.id);
    (*this)(PutStore{c.store});
    if (is_new) (*this)(SetStoreState{.store = c.store.id, .state = StoreState::kPreparing});
  }
  void operator()(const SetStoreState& c) {
    if (state.StateOf(c.store) == StoreState::kTombstone) return;
    const std::string key = PrefixedKey(kStoreStatePrefix, ToString(c.store));
    if (c.state == StoreState::kServing) {
      state.store_states.erase(c.store);
      return changes.Delete(ColumnFamily::kMeta, key);
    }
    state.store_states[c.store] = c.state;
    changes.Put(ColumnFamily::kMeta, key, codec::EncodeFields(c.state));
  }
  void operator()(const SetStoreLabels& c) {
    if (state.StateOf(c.store) == StoreState::kTombstone) return;
    const StoreLabels& labels = state.store_labels[c.store] = c.AppliedTo(state);
    PutRecord(kStoreLabelsPrefix, ToString(c.store), labels);
  }
  void operator()(const SetReplicas& c) {
    state.replicas = c.count;
    PutNumber(kReplicasKey, c.count);
  }
  void operator()(const PutSetting& c) {
    result = c.revision == state.settings->revision ? "1" : "0";
    if (result == "0") return;
    Settings next = *state.settings;
    ++next.revision;
    next.values.erase(c.name);
    if (c.value) next.values.emplace(c.name, *c.value);
    changes.Put(ColumnFamily::kMeta, codec::PlacementKey(kSettingsKey), EncodeSettings(next));
    state.settings = std::make_shared<const Settings>(std::move(next));
  }
  void operator()(const ChangeRules& c) {
    const Result<RulePatch> patch = DecodeRulePatch(c.patch);
    result = patch.ok() && c.revision == RuleSet::Of(state).revision() ? "1" : "0";
    if (result == "1" && c.put) (*this)(*c.put);
    if (result == "0") return;
    auto next = std::make_shared<RuleSet>(RuleSet::Of(state));
    next->Apply(patch.value(), &changes);
    state.rules = std::move(next);
    if (c.replicas != 0) (*this)(SetReplicas{c.replicas});
  }
  void PersistKeyspaceOutcome(const KeyspaceOutcome& outcome) {
    if (outcome.kind == KeyspaceOutcome::Kind::kDone) {
      PutRecord(kKeyspacePrefix, std::to_string(outcome.keyspace.id), outcome.keyspace);
    }
    result = EncodeKeyspaceOutcome(outcome);
  }
};

std::uint64_t ParseIdSuffix(std::string_view name, std::string_view prefix) {
  std::uint64_t id = 0;
  name.remove_prefix(prefix.size());
  std::from_chars(name.data(), name.data() + name.size(), id);
  return id;
}

// Loads one record into `state`. Returns false if its name is unknown or its value is malformed.
bool LoadRecord(std::string_view name, std::string_view value, State* state) {
  if (const std::optional<bool> loaded = state->etcd.Load(name, value)) return *loaded;
  if (name.starts_with(RuleSet::kRecordPrefix)) {
    const auto rules = std::make_shared<RuleSet>(state->rules ? *state->rules : RuleSet());
    state->rules = rules;
    return rules->Load(name, value);
  }
  if (name == kSettingsKey) {
    const Result<Settings> settings = DecodeSettings(value);
    if (settings.ok()) state->settings = std::make_shared<const Settings>(settings.value());
    return settings.ok();
  }
  codec::FieldReader reader(value);
  if (name == kNextIdKey) {
    state->next_id = reader.Varint();
  } else if (name == kTimestampBoundKey) {
    state->timestamp_bound_ms = reader.Varint();
  } else if (name == kGcSafePointKey) {
    state->gc_safe_point = reader.Varint();
  } else if (name == kClusterVersionKey || name == kVersionGuardKey) {
    state->cluster_version = reader.Varint();
  } else if (name == kReplicasKey) {
    state->replicas = reader.Varint();
  } else if (name.starts_with(kStoreStatePrefix)) {
    reader(state->store_states[StoreId(ParseIdSuffix(name, kStoreStatePrefix))]);
  } else if (name.starts_with(kStoreLabelsPrefix)) {
    reader(state->store_labels[StoreId(ParseIdSuffix(name, kStoreLabelsPrefix))]);
  } else if (name.starts_with(kStorePrefix)) {
    StoreInfo store = reader.Read<StoreInfo>();
    state->stores[store.id] = std::move(store);
  } else if (name.starts_with(kServicePrefix)) {
    reader(state->service_safe_points[std::string(name.substr(kServicePrefix.size()))]);
  } else if (name.starts_with(kMovePrefix)) {
    state->moves[RegionId(ParseIdSuffix(name, kMovePrefix))] = reader.Read<Move>();
  } else if (name.starts_with(kKeyspacePrefix)) {
    Keyspace keyspace = reader.Read<Keyspace>();
    state->keyspaces[keyspace.id] = std::move(keyspace);
  } else {
    return false;
  }
  return reader.Done();
}

}  // namespace

Result<store::WriteOutcome> StateMachine::Apply(LogId id, std::string_view bytes,
                                                store::ApplyBatch& batch) {
  RUTILE_ASSIGN_OR_RETURN(const Command command, DecodeCommand(bytes));
  auto next = std::make_shared<State>(*View());
  Applier applier{.state = *next, .changes = batch.changes(), .log_index = id.index};
  std::visit(applier, command);
  Publish(std::move(next));
  if (applier.is_result_dropped) {
    // This is the one error that members of all versions pass on without claiming a failure.
    return store::WriteOutcome(store::RegionError(
        store::Undetermined{"the transaction was applied, but its result is too large to return"}));
  }
  return store::WriteOutcome(store::CommandResult{.payload = std::move(applier.result)});
}

std::vector<store::DataRange> StateMachine::Ranges(const store::Region& /*region*/) const {
  return {{ColumnFamily::kMeta, codec::PlacementKeysBegin(), codec::PlacementKeysEnd()}};
}

Status StateMachine::Load(engine::KvEngine& engine) {
  auto state = std::make_shared<State>();
  const auto snapshot = engine.GetSnapshot();
  const std::string begin = codec::PlacementKeysBegin();
  const auto iterator = snapshot->NewIterator(ColumnFamily::kMeta,
                                              {.lower = begin, .upper = codec::PlacementKeysEnd()});
  for (iterator->Seek(begin); iterator->Valid(); iterator->Next()) {
    const std::string_view name = iterator->key().substr(begin.size());
    if (!LoadRecord(name, iterator->value(), state.get())) {
      return Status(Code::kCorruption, "placement state: malformed or unknown key " +
                                           std::string(name) +
                                           "; was it written by a newer version?");
    }
  }
  RUTILE_RETURN_IF_ERROR(iterator->status());
  Publish(std::move(state));
  return {};
}

std::shared_ptr<const State> StateMachine::View() const {
  MutexLock lock(mutex_);
  return state_;
}

void StateMachine::Publish(std::shared_ptr<const State> state) {
  bool has_new_revision = false;
  {
    MutexLock lock(mutex_);
    has_new_revision = state->etcd.revision() != state_->etcd.revision();
    state_ = std::move(state);
  }
  if (has_new_revision) etcd_listener_();
}

}  // namespace rutile::placement
