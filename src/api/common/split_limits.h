#pragma once

#include <cstddef>
#include <string>

#include "base/status.h"

namespace rutile::rpc {

// One request may create or scatter at most this many regions, because each one permanently costs
// memory on every replica. TiDB's tools never send more in one request.
inline constexpr std::size_t kMaxRegionsPerRequest = 10'240;
// A split key becomes a region boundary, which is copied into routes, reports and region errors.
inline constexpr std::size_t kMaxSplitKeyBytes = std::size_t{64} << 10;

inline Status CheckRegionCount(std::size_t regions) {
  if (regions <= kMaxRegionsPerRequest) return {};
  return Status(Code::kInvalidArgument, "the request names " + std::to_string(regions) +
                                            " split keys or regions, the limit is " +
                                            std::to_string(kMaxRegionsPerRequest));
}

// `keys` is a sized range of strings.
template <class Keys>
Status CheckSplitKeys(const Keys& keys) {
  RUTILE_RETURN_IF_ERROR(CheckRegionCount(static_cast<std::size_t>(keys.size())));
  for (const std::string& key : keys) {
    if (key.size() <= kMaxSplitKeyBytes) continue;
    return Status(Code::kInvalidArgument, "a split key has " + std::to_string(key.size()) +
                                              " bytes, the limit is " +
                                              std::to_string(kMaxSplitKeyBytes));
  }
  return {};
}

}  // namespace rutile::rpc
