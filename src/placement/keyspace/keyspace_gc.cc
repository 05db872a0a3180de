#include "placement/keyspace/keyspace_gc.h"

#include <fmt/core.h>

#include <algorithm>

#include "codec/fields.h"
#include "placement/state_fields.h"

namespace rutile::placement {
namespace {

constexpr std::uint8_t kKeyspaceGcFormat = 1;

}  // namespace

bool HasKeyspaceLevelGc(const Keyspace& keyspace) {
  const auto type = keyspace.config.find("gc_management_type");
  return type != keyspace.config.end() && type->second == "keyspace_level";
}

std::string KeyspaceGcKey(std::uint32_t keyspace) {
  return fmt::format("/rutile/keyspace_gc/{}", keyspace);
}

void Fields(auto& io, codec::Is<KeyspaceGc> auto& gc) {
  io(gc.txn_safe_point, gc.gc_safe_point, gc.barriers);
}

std::string EncodeKeyspaceGc(const KeyspaceGc& gc) {
  return codec::EncodeTagged(kKeyspaceGcFormat, gc);
}

Result<KeyspaceGc> DecodeKeyspaceGc(std::string_view bytes) {
  if (KeyspaceGc gc; codec::DecodeTagged(bytes, kKeyspaceGcFormat, gc)) return gc;
  return Status(Code::kCorruption, "the value is not the GC state of a keyspace");
}

Result<KeyspaceGc> LoadKeyspaceGc(const State& state, std::uint32_t keyspace) {
  const std::string key = KeyspaceGcKey(keyspace);
  const auto value = state.etcd.Get(key);
  if (!value) return KeyspaceGc();
  Result<KeyspaceGc> gc = DecodeKeyspaceGc(*value);
  if (gc.ok()) return gc;
  return Status(gc.status()).WithContext("etcd key " + key);
}

std::uint64_t EffectiveGcSafePoint(const State& state) {
  std::uint64_t lowest = state.gc_safe_point;
  for (const auto& [id, keyspace] : state.keyspaces) {
    if (keyspace.state >= Keyspace::State::kArchived || !HasKeyspaceLevelGc(keyspace)) continue;
    const Result<KeyspaceGc> gc = LoadKeyspaceGc(state, id);
    lowest = std::min<std::uint64_t>(lowest, gc.ok() ? gc.value().gc_safe_point : 0);
  }
  return lowest;
}

}  // namespace rutile::placement
