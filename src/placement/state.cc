#include "placement/state.h"

#include <algorithm>
#include <charconv>
#include <utility>

#include "codec/integers.h"
#include "codec/keys.h"
#include "placement/etcd/apply.h"

namespace rutile::placement {
namespace {

using engine::Family;

// Kinds of commands on disk, in the order of the variant's alternatives.
enum class CommandKind : std::uint8_t {
  kPutStore = 1,
  kAllocateIds = 2,
  kRaiseTimestampBound = 3,
  kRaiseGcSafePoint = 4,
  kSetServiceSafePoint = 5,
  kPutValue = 6,
  kCompareAndPutValue = 7,
  kCreateKeyspace = 8,
  kSetKeyspaceState = 9,
  kRaiseClusterVersion = 10,
  kBeginMove = 11,
  kEndMove = 12,
  kAddStore = 13,
  kSetStoreState = 14,
  kSetReplicas = 15,
  kPutSetting = 16,
  kValues = 32,
};

std::string EncodeStore(const StoreInfo& store) {
  std::string out;
  codec::PutVarint(&out, store.id.value());
  codec::PutBytes(&out, store.name);
  codec::PutBytes(&out, store.address);
  codec::PutBytes(&out, store.version);
  return out;
}

StoreInfo GetStore(codec::Reader& reader) {
  StoreInfo store;
  store.id = StoreId(reader.Varint());
  store.name = reader.Bytes();
  store.address = reader.Bytes();
  store.version = reader.Bytes();
  return store;
}

std::string EncodeServicePoint(const ServiceSafePoint& point) {
  std::string out;
  codec::PutVarint(&out, point.safe_point);
  codec::PutVarint(&out, point.expires_at);
  return out;
}

void PutOptional(std::string* out, const std::optional<std::string>& value) {
  codec::PutFixed8(out, value ? 1 : 0);
  if (value) codec::PutBytes(out, *value);
}

std::optional<std::string> GetOptional(codec::Reader& reader) {
  if (reader.Fixed8() == 0) return std::nullopt;
  return std::string(reader.Bytes());
}

std::string EncodeMove(const Move& move) {
  std::string out;
  codec::PutFixed8(&out, static_cast<std::uint8_t>(move.kind));
  codec::PutVarint(&out, move.from.value());
  codec::PutVarint(&out, move.to.value());
  codec::PutVarint(&out, move.peer.value());
  return out;
}

Move GetMove(codec::Reader& reader) {
  Move move;
  move.kind = static_cast<OperatorKind>(reader.Fixed8());
  move.from = StoreId(reader.Varint());
  move.to = StoreId(reader.Varint());
  move.peer = PeerId(reader.Varint());
  return move;
}

struct Encoder {
  std::string out;

  void Begin(CommandKind kind) { codec::PutFixed8(&out, static_cast<std::uint8_t>(kind)); }
  void operator()(const PutStore& c) {
    Begin(CommandKind::kPutStore);
    out += EncodeStore(c.store);
  }
  void operator()(const AllocateIds& c) {
    Begin(CommandKind::kAllocateIds);
    codec::PutVarint(&out, c.count);
  }
  void operator()(const RaiseTimestampBound& c) {
    Begin(CommandKind::kRaiseTimestampBound);
    codec::PutVarint(&out, c.bound_ms);
  }
  void operator()(const RaiseGcSafePoint& c) {
    Begin(CommandKind::kRaiseGcSafePoint);
    codec::PutVarint(&out, c.safe_point);
  }
  void operator()(const SetServiceSafePoint& c) {
    Begin(CommandKind::kSetServiceSafePoint);
    codec::PutBytes(&out, c.service);
    out += EncodeServicePoint(c.point);
    codec::PutVarint(&out, c.now_seconds);
  }
  void operator()(const PutValue& c) {
    Begin(CommandKind::kPutValue);
    codec::PutBytes(&out, c.key);
    PutOptional(&out, c.value);
  }
  void operator()(const CompareAndPutValue& c) {
    Begin(CommandKind::kCompareAndPutValue);
    codec::PutBytes(&out, c.key);
    PutOptional(&out, c.expected);
    PutOptional(&out, c.value);
  }
  void operator()(const CreateKeyspace& c) {
    Begin(CommandKind::kCreateKeyspace);
    PutKeyspace(&out, {.name = c.name, .created_at = c.now_seconds, .config = c.config});
  }
  void operator()(const SetKeyspaceState& c) {
    Begin(CommandKind::kSetKeyspaceState);
    PutKeyspace(&out, {.id = c.id, .state = c.state, .state_changed_at = c.now_seconds});
  }
  void operator()(const RaiseClusterVersion& c) {
    Begin(CommandKind::kRaiseClusterVersion);
    codec::PutVarint(&out, c.version);
  }
  void operator()(const BeginMove& c) {
    Begin(CommandKind::kBeginMove);
    codec::PutVarint(&out, c.region.value());
    out += EncodeMove(c.move);
  }
  void operator()(const EndMove& c) {
    Begin(CommandKind::kEndMove);
    codec::PutVarint(&out, c.region.value());
  }
  void operator()(const AddStore& c) {
    Begin(CommandKind::kAddStore);
    out += EncodeStore(c.store);
  }
  void operator()(const SetStoreState& c) {
    Begin(CommandKind::kSetStoreState);
    codec::PutVarint(&out, c.store.value());
    codec::PutFixed8(&out, static_cast<std::uint8_t>(c.state));
  }
  void operator()(const SetReplicas& c) {
    Begin(CommandKind::kSetReplicas);
    codec::PutVarint(&out, c.count);
  }
  void operator()(const PutSetting& c) {
    Begin(CommandKind::kPutSetting);
    codec::PutVarint(&out, c.revision);
    codec::PutBytes(&out, c.name);
    PutOptional(&out, c.value);
  }
  void operator()(const ValueCommand& c) {
    Begin(CommandKind::kValues);
    AppendValueCommand(c, &out);
  }
};

// Where each part of the state lies in the engine, below codec::PlacementKey.
constexpr std::string_view kNextId = "id";
constexpr std::string_view kTimestampBound = "tso";
constexpr std::string_view kGcSafePoint = "gc";
constexpr std::string_view kClusterVersion = "cluster-version";
constexpr std::string_view kReplicas = "replicas";
constexpr std::string_view kSettingsName = "settings";
constexpr std::string_view kStorePrefix = "store/";
constexpr std::string_view kStoreStatePrefix = "store-state/";
constexpr std::string_view kServicePrefix = "service/";
constexpr std::string_view kKeyspacePrefix = "keyspace/";
constexpr std::string_view kMovePrefix = "move/";

std::string Named(std::string_view prefix, std::string_view name) {
  return codec::PlacementKey(std::string(prefix) + std::string(name));
}

std::string Number(std::uint64_t value) {
  std::string out;
  codec::PutVarint(&out, value);
  return out;
}

// Changes the state and notes the same change for the engine.
struct Applier {
  State& state;
  engine::WriteBatch& changes;
  Index at = {};
  std::string result = {};
  bool is_result_dropped = false;

  void PutNumber(std::string_view name, std::uint64_t value) {
    changes.Put(Family::kMeta, codec::PlacementKey(name), Number(value));
  }
  void operator()(const PutStore& c) {
    if (state.StateOf(c.store.id) == StoreState::kGone) return;
    state.stores[c.store.id] = c.store;
    changes.Put(Family::kMeta, Named(kStorePrefix, ToString(c.store.id)), EncodeStore(c.store));
  }
  void operator()(const AllocateIds& c) {
    result = std::to_string(state.next_id);
    state.next_id += c.count;
    PutNumber(kNextId, state.next_id);
  }
  void operator()(const RaiseTimestampBound& c) {
    state.timestamp_bound_ms = std::max(state.timestamp_bound_ms, c.bound_ms);
    PutNumber(kTimestampBound, state.timestamp_bound_ms);
  }
  void operator()(const RaiseGcSafePoint& c) {
    state.gc_safe_point = std::max(state.gc_safe_point, c.safe_point);
    result = std::to_string(state.gc_safe_point);
    PutNumber(kGcSafePoint, state.gc_safe_point);
  }
  void operator()(const SetServiceSafePoint& c) {
    if (c.point.expires_at <= c.now_seconds) {
      state.service_safe_points.erase(c.service);
      changes.Delete(Family::kMeta, Named(kServicePrefix, c.service));
    } else if (c.point.safe_point >= FindLowestSafePoint(state, c.now_seconds).point.safe_point) {
      state.service_safe_points[c.service] = c.point;
      changes.Put(Family::kMeta, Named(kServicePrefix, c.service), EncodeServicePoint(c.point));
    }
    result = EncodeLowestSafePoint(FindLowestSafePoint(state, c.now_seconds));
  }
  void operator()(const PutValue& c) {
    if (!state.values.has_revisions()) return state.values.PutPlain(c.key, c.value, changes);
    if (c.value) {
      state.values.Put(c.key, *c.value, /*lease=*/0, changes);
    } else {
      state.values.Delete(c.key, changes);
    }
    state.values.EndRevision(changes);
  }
  void operator()(const CompareAndPutValue& c) {
    const ValuePtr found = state.values.Find(c.key);
    const bool holds = found == nullptr ? !c.expected : c.expected == found->value;
    if (holds) (*this)(PutValue{.key = c.key, .value = c.value});
    result = holds ? "1" : "0";
  }
  void operator()(const ValueCommand& c) {
    ValueBudget results(ValueBudget::kApply);
    result = EncodeValueOutcome(ApplyTo(state.values, c, at, changes, results));
    is_result_dropped = results.exceeded();
  }
  void operator()(const CreateKeyspace& c) {
    Take(CreateIn(&state.keyspaces, c.name, c.config, c.now_seconds));
  }
  void operator()(const SetKeyspaceState& c) {
    Take(ChangeIn(&state.keyspaces, c.id, c.state, c.now_seconds));
  }
  void operator()(const RaiseClusterVersion& c) {
    state.cluster_version = std::max(state.cluster_version, c.version);
    PutNumber(kClusterVersion, state.cluster_version);
  }
  void operator()(const BeginMove& c) {
    if (state.moves.contains(c.region)) return;
    Move& move = state.moves[c.region] = c.move;
    move.peer = PeerId(state.next_id++);
    PutNumber(kNextId, state.next_id);
    changes.Put(Family::kMeta, Named(kMovePrefix, ToString(c.region)), EncodeMove(move));
  }
  void operator()(const EndMove& c) {
    if (state.moves.erase(c.region) == 0) return;
    changes.Delete(Family::kMeta, Named(kMovePrefix, ToString(c.region)));
  }
  void operator()(const AddStore& c) {
    result = WhyNotJoin(state, c.store);
    if (!result.empty()) return;
    const bool is_new = !state.stores.contains(c.store.id);
    (*this)(PutStore{c.store});
    if (is_new) (*this)(SetStoreState{.store = c.store.id, .state = StoreState::kFilling});
  }
  void operator()(const SetStoreState& c) {
    if (state.StateOf(c.store) == StoreState::kGone) return;
    const std::string key = Named(kStoreStatePrefix, ToString(c.store));
    if (c.state == StoreState::kServing) {
      state.store_states.erase(c.store);
      return changes.Delete(Family::kMeta, key);
    }
    state.store_states[c.store] = c.state;
    changes.Put(Family::kMeta, key, Number(static_cast<std::uint64_t>(c.state)));
  }
  void operator()(const SetReplicas& c) {
    state.replicas = c.count;
    PutNumber(kReplicas, c.count);
  }
  void operator()(const PutSetting& c) {
    result = c.revision == state.settings->revision ? "1" : "0";
    if (result == "0") return;
    Settings next = *state.settings;
    ++next.revision;
    next.values.erase(c.name);
    if (c.value) next.values.emplace(c.name, *c.value);
    changes.Put(Family::kMeta, codec::PlacementKey(kSettingsName), EncodeSettings(next));
    state.settings = std::make_shared<const Settings>(std::move(next));
  }
  void Take(const KeyspaceOutcome& outcome) {
    if (outcome.kind == KeyspaceOutcome::Kind::kDone) {
      std::string value;
      PutKeyspace(&value, outcome.keyspace);
      changes.Put(Family::kMeta, Named(kKeyspacePrefix, std::to_string(outcome.keyspace.id)),
                  std::move(value));
    }
    result = EncodeKeyspaceOutcome(outcome);
  }
};

std::uint64_t IdIn(std::string_view name, std::string_view prefix) {
  std::uint64_t id = 0;
  name.remove_prefix(prefix.size());
  std::from_chars(name.data(), name.data() + name.size(), id);
  return id;
}

// Takes one stored key in. Returns false for a key or value that no version of ours has written.
bool LoadPair(std::string_view name, std::string_view value, State* state) {
  if (const std::optional<bool> taken = state->values.Load(name, value)) return *taken;
  if (name == kSettingsName) {
    const Result<Settings> settings = DecodeSettings(value);
    if (settings.ok()) state->settings = std::make_shared<const Settings>(settings.value());
    return settings.ok();
  }
  codec::Reader reader(value);
  if (name == kNextId) {
    state->next_id = reader.Varint();
  } else if (name == kTimestampBound) {
    state->timestamp_bound_ms = reader.Varint();
  } else if (name == kGcSafePoint) {
    state->gc_safe_point = reader.Varint();
  } else if (name == kClusterVersion) {
    state->cluster_version = reader.Varint();
  } else if (name == kReplicas) {
    state->replicas = reader.Varint();
  } else if (name.starts_with(kStoreStatePrefix)) {
    state->store_states[StoreId(IdIn(name, kStoreStatePrefix))] =
        static_cast<StoreState>(reader.Varint());
  } else if (name.starts_with(kStorePrefix)) {
    StoreInfo store = GetStore(reader);
    state->stores[store.id] = std::move(store);
  } else if (name.starts_with(kServicePrefix)) {
    ServiceSafePoint point;
    point.safe_point = reader.Varint();
    point.expires_at = reader.Varint();
    state->service_safe_points[std::string(name.substr(kServicePrefix.size()))] = point;
  } else if (name.starts_with(kMovePrefix)) {
    state->moves[RegionId(IdIn(name, kMovePrefix))] = GetMove(reader);
  } else if (name.starts_with(kKeyspacePrefix)) {
    Keyspace keyspace = GetKeyspace(reader);
    state->keyspaces[keyspace.id] = std::move(keyspace);
  } else {
    return false;
  }
  return reader.Done();
}

}  // namespace

std::string EncodeCommand(const Command& command) {
  Encoder encoder;
  std::visit(encoder, command);
  return std::move(encoder.out);
}

namespace {

SetServiceSafePoint GetServiceSafePoint(codec::Reader& reader) {
  SetServiceSafePoint set;
  set.service = reader.Bytes();
  set.point.safe_point = reader.Varint();
  set.point.expires_at = reader.Varint();
  set.now_seconds = reader.Varint();
  return set;
}

PutSetting GetPutSetting(codec::Reader& reader) {
  return {.revision = reader.Varint(),
          .name = std::string(reader.Bytes()),
          .value = GetOptional(reader)};
}

}  // namespace

Result<Command> DecodeCommand(std::string_view bytes) {
  codec::Reader reader(bytes);
  Command command;
  const std::uint8_t kind = reader.Fixed8();
  switch (static_cast<CommandKind>(kind)) {
    case CommandKind::kPutStore: command = PutStore{GetStore(reader)}; break;
    case CommandKind::kAllocateIds: command = AllocateIds{reader.Varint()}; break;
    case CommandKind::kRaiseTimestampBound: command = RaiseTimestampBound{reader.Varint()}; break;
    case CommandKind::kRaiseGcSafePoint: command = RaiseGcSafePoint{reader.Varint()}; break;
    case CommandKind::kSetServiceSafePoint: command = GetServiceSafePoint(reader); break;
    case CommandKind::kPutValue: {
      PutValue put;
      put.key = reader.Bytes();
      put.value = GetOptional(reader);
      command = std::move(put);
      break;
    }
    case CommandKind::kCompareAndPutValue: {
      CompareAndPutValue put;
      put.key = reader.Bytes();
      put.expected = GetOptional(reader);
      put.value = GetOptional(reader);
      command = std::move(put);
      break;
    }
    case CommandKind::kCreateKeyspace: {
      Keyspace keyspace = GetKeyspace(reader);
      command = CreateKeyspace{.name = std::move(keyspace.name),
                               .config = std::move(keyspace.config),
                               .now_seconds = keyspace.created_at};
      break;
    }
    case CommandKind::kSetKeyspaceState: {
      const Keyspace keyspace = GetKeyspace(reader);
      command = SetKeyspaceState{
          .id = keyspace.id, .state = keyspace.state, .now_seconds = keyspace.state_changed_at};
      break;
    }
    case CommandKind::kRaiseClusterVersion: command = RaiseClusterVersion{reader.Varint()}; break;
    case CommandKind::kBeginMove: {
      const RegionId region(reader.Varint());
      command = BeginMove{.region = region, .move = GetMove(reader)};
      break;
    }
    case CommandKind::kEndMove: command = EndMove{RegionId(reader.Varint())}; break;
    case CommandKind::kAddStore: command = AddStore{GetStore(reader)}; break;
    case CommandKind::kSetStoreState: {
      const StoreId store(reader.Varint());
      const std::uint8_t state = reader.Fixed8();
      if (state > static_cast<std::uint8_t>(StoreState::kFilling)) {
        return Status(Code::kCorruption, "placement command: a store in an unknown state");
      }
      command = SetStoreState{.store = store, .state = static_cast<StoreState>(state)};
      break;
    }
    case CommandKind::kSetReplicas: command = SetReplicas{reader.Varint()}; break;
    case CommandKind::kPutSetting: command = GetPutSetting(reader); break;
    case CommandKind::kValues: {
      RUTILE_ASSIGN_OR_RETURN(command, DecodeValueCommand(reader.rest()));
      return command;
    }
    default:
      return Status(Code::kCorruption, "placement command: unknown kind " + std::to_string(kind));
  }
  if (!reader.Done()) return Status(Code::kCorruption, "placement command: wrong length");
  return command;
}

std::uint64_t ClusterVersionFor(std::string_view bytes) {
  codec::Reader reader(bytes);
  switch (static_cast<CommandKind>(reader.Fixed8())) {
    case CommandKind::kRaiseClusterVersion: return reader.Varint();
    case CommandKind::kBeginMove:
    case CommandKind::kEndMove:
    case CommandKind::kAddStore:
    case CommandKind::kSetStoreState:
    case CommandKind::kSetReplicas: return cluster_version::kMoves;
    case CommandKind::kPutSetting: return cluster_version::kSettings;
    case CommandKind::kValues: return cluster_version::kSplits;
    default: return cluster_version::kFirst;
  }
}

std::string WhyNotJoin(const State& state, const StoreInfo& joins) {
  if (state.StateOf(joins.id) == StoreState::kGone) return "it was removed from the cluster";
  for (const auto& [id, info] : state.stores) {
    if (id == joins.id || state.StateOf(id) == StoreState::kGone) continue;
    if (info.name == joins.name) {
      return "the cluster has a node " + info.name + ", at " + info.address +
             "; choose another --name";
    }
    if (info.address == joins.address) {
      return "node " + info.name + " has the address " + info.address +
             "; choose another --listen, or remove that node first if it is gone";
    }
  }
  return {};
}

LowestSafePoint FindLowestSafePoint(const State& state, std::uint64_t now_seconds) {
  const auto& points = state.service_safe_points;
  LowestSafePoint lowest{
      .service = std::string(kGcWorker),
      .point = {.safe_point = state.gc_safe_point, .expires_at = ServiceSafePoint::kNever}};
  const auto worker = points.find(lowest.service);
  if (worker != points.end() && worker->second.expires_at > now_seconds) {
    lowest.point = worker->second;
  }
  for (const auto& [service, point] : points) {
    if (point.expires_at > now_seconds && point.safe_point < lowest.point.safe_point) {
      lowest = {.service = service, .point = point};
    }
  }
  // What is collected is gone, whoever wanted it.
  lowest.point.safe_point = std::max(lowest.point.safe_point, state.gc_safe_point);
  return lowest;
}

std::string EncodeLowestSafePoint(const LowestSafePoint& lowest) {
  std::string out;
  codec::PutBytes(&out, lowest.service);
  return out + EncodeServicePoint(lowest.point);
}

Result<LowestSafePoint> DecodeLowestSafePoint(std::string_view bytes) {
  codec::Reader reader(bytes);
  LowestSafePoint lowest;
  lowest.service = reader.Bytes();
  lowest.point.safe_point = reader.Varint();
  lowest.point.expires_at = reader.Varint();
  if (!reader.Done()) return Status(Code::kCorruption, "lowest safe point: wrong length");
  return lowest;
}

Result<store::WriteOutcome> StateMachine::Apply(LogId id, std::string_view bytes,
                                                store::ApplyBatch& batch) {
  RUTILE_ASSIGN_OR_RETURN(const Command command, DecodeCommand(bytes));
  auto next = std::make_shared<State>(*View());
  Applier applier{.state = *next, .changes = batch.changes(), .at = id.index};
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
  return {{Family::kMeta, codec::PlacementKeysBegin(), codec::PlacementKeysEnd()}};
}

Status StateMachine::Load(engine::KvEngine& engine) {
  auto state = std::make_shared<State>();
  const auto snapshot = engine.GetSnapshot();
  const std::string begin = codec::PlacementKeysBegin();
  const auto iterator =
      snapshot->NewIterator(Family::kMeta, {.lower = begin, .upper = codec::PlacementKeysEnd()});
  for (iterator->Seek(begin); iterator->Valid(); iterator->Next()) {
    const std::string_view name = iterator->key().substr(begin.size());
    if (!LoadPair(name, iterator->value(), state.get())) {
      return Status(Code::kCorruption, "placement state: broken or unknown key " +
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
  bool values_changed = false;
  {
    MutexLock lock(mutex_);
    values_changed = state->values.revision() != state_->values.revision();
    state_ = std::move(state);
  }
  if (values_changed) on_values_();
}

}  // namespace rutile::placement
