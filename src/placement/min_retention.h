#pragma once

#include <cstdint>

#include "base/text.h"
#include "codec/reserved_keys.h"
#include "placement/state.h"

namespace rutile::placement {

// Returns for how long the operator wants versions kept, whoever advances the GC safe point.
inline std::uint64_t MinRetentionSeconds(const State& state) {
  const EtcdKeyValuePtr stored = state.etcd.Find(codec::kMinRetentionKey);
  return stored == nullptr ? 0 : ParseInteger<std::uint32_t>(stored->value).value_or(0);
}

}  // namespace rutile::placement
