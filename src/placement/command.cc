#include "placement/command.h"

#include <fmt/core.h>

#include "codec/fields.h"
#include "codec/integers.h"
#include "placement/state_fields.h"

namespace rutile::placement {
namespace {

// The first byte of an encoded command. Up to kPutSetting, it counts the alternatives of Command.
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
  kRaiseGuardedVersion = 17,
  kChangeRules = 18,
  kSetStoreLabels = 20,
  kEtcd = 32,
};

CommandKind KindOfCommand(const Command& command) {
  static_assert(std::variant_size_v<Command> == 19, "a new command needs a kind here");
  if (std::holds_alternative<EtcdCommand>(command)) return CommandKind::kEtcd;
  if (std::holds_alternative<ChangeRules>(command)) return CommandKind::kChangeRules;
  if (std::holds_alternative<SetStoreLabels>(command)) return CommandKind::kSetStoreLabels;
  // Binaries below kVersionGuard accept any version, but they stop at an unknown kind.
  const auto* raise = std::get_if<RaiseClusterVersion>(&command);
  if (raise != nullptr && raise->version >= cluster_version::kVersionGuard) {
    return CommandKind::kRaiseGuardedVersion;
  }
  return static_cast<CommandKind>(command.index() + 1);
}

}  // namespace

void Fields(auto& io, codec::Is<PutStore> auto& c) { io(c.store); }
void Fields(auto& io, codec::Is<AllocateIds> auto& c) { io(c.count); }
void Fields(auto& io, codec::Is<RaiseTimestampBound> auto& c) { io(c.bound_ms); }
void Fields(auto& io, codec::Is<RaiseGcSafePoint> auto& c) { io(c.safe_point); }
void Fields(auto& io, codec::Is<SetServiceSafePoint> auto& c) {
  io(c.service, c.point, c.now_seconds);
}
void Fields(auto& io, codec::Is<PutValue> auto& c) { io(c.key, c.value); }
void Fields(auto& io, codec::Is<CompareAndPutValue> auto& c) { io(c.key, c.expected, c.value); }
void Fields(auto& io, codec::Is<RaiseClusterVersion> auto& c) { io(c.version); }
void Fields(auto& io, codec::Is<BeginMove> auto& c) { io(c.region, c.move); }
void Fields(auto& io, codec::Is<EndMove> auto& c) { io(c.region); }
void Fields(auto& io, codec::Is<AddStore> auto& c) { io(c.store); }
void Fields(auto& io, codec::Is<SetStoreState> auto& c) { io(c.store, codec::Fixed(c.state)); }
void Fields(auto& io, codec::Is<SetStoreLabels> auto& c) {
  io(c.store, c.configured, c.removes_all, c.changes);
}
void Fields(auto& io, codec::Is<SetReplicas> auto& c) { io(c.count); }
void Fields(auto& io, codec::Is<PutSetting> auto& c) { io(c.revision, c.name, c.value); }
void Fields(auto& io, codec::Is<ChangeRules> auto& c) {
  io(c.revision, c.patch, c.replicas, c.put);
}

// The keyspace commands have the layout of a Keyspace.
void Fields(auto& io, codec::Is<CreateKeyspace> auto& c) {
  Keyspace unused;
  io(unused.id, c.name, codec::Fixed(unused.state), c.now_seconds, unused.state_changed_at,
     c.config);
}
void Fields(auto& io, codec::Is<SetKeyspaceState> auto& c) {
  Keyspace unused;
  io(c.id, unused.name, codec::Fixed(c.state), unused.created_at, c.now_seconds, unused.config);
}

StoreLabels SetStoreLabels::AppliedTo(const State& state) const {
  StoreLabels labels = state.LabelsOf(store);
  if (configured) labels.Configure(*configured);
  if (removes_all) labels.effective.clear();
  labels.Change(changes);
  return labels;
}

std::string EncodeCommand(const Command& command) {
  std::string out = codec::EncodeTagged(KindOfCommand(command));
  const auto append = [&out]<class C>(const C& c) {
    if constexpr (codec::Is<C, EtcdCommand>) {
      AppendEtcdCommand(c, &out);
    } else {
      codec::FieldWriter{&out}(c);
    }
  };
  std::visit(append, command);
  return out;
}

Result<Command> DecodeCommand(std::string_view bytes) {
  codec::FieldReader reader(bytes);
  Command command;
  const std::uint8_t kind = reader.Fixed8();
  switch (static_cast<CommandKind>(kind)) {
    case CommandKind::kPutStore: command = reader.Read<PutStore>(); break;
    case CommandKind::kAllocateIds: command = reader.Read<AllocateIds>(); break;
    case CommandKind::kRaiseTimestampBound: command = reader.Read<RaiseTimestampBound>(); break;
    case CommandKind::kRaiseGcSafePoint: command = reader.Read<RaiseGcSafePoint>(); break;
    case CommandKind::kSetServiceSafePoint: command = reader.Read<SetServiceSafePoint>(); break;
    case CommandKind::kPutValue: command = reader.Read<PutValue>(); break;
    case CommandKind::kCompareAndPutValue: command = reader.Read<CompareAndPutValue>(); break;
    case CommandKind::kCreateKeyspace: command = reader.Read<CreateKeyspace>(); break;
    case CommandKind::kSetKeyspaceState: command = reader.Read<SetKeyspaceState>(); break;
    case CommandKind::kRaiseGuardedVersion:
    case CommandKind::kRaiseClusterVersion: command = reader.Read<RaiseClusterVersion>(); break;
    case CommandKind::kBeginMove: command = reader.Read<BeginMove>(); break;
    case CommandKind::kEndMove: command = reader.Read<EndMove>(); break;
    case CommandKind::kAddStore: command = reader.Read<AddStore>(); break;
    case CommandKind::kSetStoreState: command = reader.Read<SetStoreState>(); break;
    case CommandKind::kSetStoreLabels: command = reader.Read<SetStoreLabels>(); break;
    case CommandKind::kSetReplicas: command = reader.Read<SetReplicas>(); break;
    case CommandKind::kPutSetting: command = reader.Read<PutSetting>(); break;
    case CommandKind::kChangeRules: command = reader.Read<ChangeRules>(); break;
    case CommandKind::kEtcd: {
      RUTILE_ASSIGN_OR_RETURN(command, DecodeEtcdCommand(reader.rest()));
      return command;
    }
    default:
      return Status(Code::kCorruption, fmt::format("placement command: unknown kind {}", kind));
  }
  const auto* set = std::get_if<SetStoreState>(&command);
  if (set != nullptr && set->state > StoreState::kPreparing) {
    return Status(Code::kCorruption, "placement command: unknown store state");
  }
  if (!reader.Done()) return Status(Code::kCorruption, "placement command: wrong length");
  return command;
}

std::uint64_t ClusterVersionFor(std::string_view bytes) {
  codec::Reader reader(bytes);
  switch (static_cast<CommandKind>(reader.Fixed8())) {
    case CommandKind::kRaiseGuardedVersion:
    case CommandKind::kRaiseClusterVersion: return reader.Varint();
    case CommandKind::kBeginMove:
    case CommandKind::kEndMove:
    case CommandKind::kAddStore:
    case CommandKind::kSetStoreState:
    case CommandKind::kSetReplicas: return cluster_version::kMoves;
    case CommandKind::kSetStoreLabels: return cluster_version::kStoreLabels;
    case CommandKind::kPutSetting: return cluster_version::kSettings;
    case CommandKind::kChangeRules: return cluster_version::kPlacementRules;
    case CommandKind::kEtcd: return cluster_version::kSplits;
    default: return cluster_version::kFirst;
  }
}

}  // namespace rutile::placement
