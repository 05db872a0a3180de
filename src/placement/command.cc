#include "placement/command.h"

#include <fmt/core.h>

#include <utility>

#include "codec/integers.h"

namespace rutile::placement {
namespace {

// The first byte of an encoded command.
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
  kEtcd = 32,
};

void PutOptional(std::string* out, const std::optional<std::string>& value) {
  codec::PutFixed8(out, value ? 1 : 0);
  if (value) codec::PutBytes(out, *value);
}

std::optional<std::string> GetOptional(codec::Reader& reader) {
  if (reader.Fixed8() == 0) return std::nullopt;
  return std::string(reader.Bytes());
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
    // Binaries below kVersionGuard accept any version, but they stop at an unknown kind.
    const bool is_guarded = c.version >= cluster_version::kVersionGuard;
    Begin(is_guarded ? CommandKind::kRaiseGuardedVersion : CommandKind::kRaiseClusterVersion);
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
  void operator()(const EtcdCommand& c) {
    Begin(CommandKind::kEtcd);
    AppendEtcdCommand(c, &out);
  }
};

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

std::string EncodeCommand(const Command& command) {
  Encoder encoder;
  std::visit(encoder, command);
  return std::move(encoder.out);
}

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
    case CommandKind::kRaiseGuardedVersion:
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
      if (state > static_cast<std::uint8_t>(StoreState::kPreparing)) {
        return Status(Code::kCorruption, "placement command: unknown store state");
      }
      command = SetStoreState{.store = store, .state = static_cast<StoreState>(state)};
      break;
    }
    case CommandKind::kSetReplicas: command = SetReplicas{reader.Varint()}; break;
    case CommandKind::kPutSetting: command = GetPutSetting(reader); break;
    case CommandKind::kEtcd: {
      RUTILE_ASSIGN_OR_RETURN(command, DecodeEtcdCommand(reader.rest()));
      return command;
    }
    default:
      return Status(Code::kCorruption, fmt::format("placement command: unknown kind {}", kind));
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
    case CommandKind::kPutSetting: return cluster_version::kSettings;
    case CommandKind::kEtcd: return cluster_version::kSplits;
    default: return cluster_version::kFirst;
  }
}

}  // namespace rutile::placement
