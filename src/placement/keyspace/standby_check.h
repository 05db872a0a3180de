#pragma once

#include <cstdint>

#include "base/status.h"
#include "codec/fences.h"
#include "codec/reserved_keys.h"
#include "placement/state.h"

namespace rutile::placement {

// A standby's keyspaces must have the primary's ids, or they would get the keys of others. So only
// the holder of its fence may create them.
inline Status CheckMayCreateKeyspace(const State& state, std::uint64_t task) {
  const auto table = codec::DecodeFences(state.etcd.Get(codec::kFencesKey).value_or(""));
  for (const codec::Fence& fence : table.value_or(codec::FenceTable()).fences) {
    if (fence.name != codec::kStandbyFence || fence.holder == task) continue;
    return {Code::kFailedPrecondition,
            "this cluster is a standby; create the keyspace in its primary"};
  }
  return {};
}

}  // namespace rutile::placement
