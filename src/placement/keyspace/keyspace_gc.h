#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "base/status.h"
#include "placement/keyspace/keyspace.h"
#include "placement/state.h"

namespace rutile::placement {

// The GC state of a keyspace that runs its own GC (PD's keyspace-level GC). It is stored under a
// single etcd key, so that one compare-and-put changes safe points and barriers atomically. See
// docs/internals/formats/placement.md.
struct KeyspaceGc {
  std::uint64_t txn_safe_point = 0;
  std::uint64_t gc_safe_point = 0;  // Invariant: gc_safe_point <= txn_safe_point.
  std::map<std::string, ServiceSafePoint> barriers = {};
};

// Returns whether the keyspace was created with `gc_management_type` set to `keyspace_level`.
bool HasKeyspaceLevelGc(const Keyspace& keyspace);

// Returns the etcd key that holds the keyspace's GC state.
std::string KeyspaceGcKey(std::uint32_t keyspace);
std::string EncodeKeyspaceGc(const KeyspaceGc& gc);
Result<KeyspaceGc> DecodeKeyspaceGc(std::string_view bytes);
// Returns the stored state, or the initial one if none is stored.
Result<KeyspaceGc> LoadKeyspaceGc(const State& state, std::uint32_t keyspace);

// Returns the safe point up to which stores may remove old versions. A region can hold keys of
// several keyspaces, so this is the lowest of the cluster's GC safe point and those of all
// keyspaces with keyspace-level GC that are not archived.
std::uint64_t EffectiveGcSafePoint(const State& state);

}  // namespace rutile::placement
