#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "base/status.h"

namespace rutile::kv {

// The highest value of the option max-key-bytes.
inline constexpr std::size_t kHighestKeyLimit = std::size_t{1} << 20;

// Checks that `key` can have a lock under some value of max-key-bytes. Commands that finish a
// transaction accept every such key, because the option may have been lowered since its prewrite.
inline Status CheckLockableKey(std::string_view key) {
  if (key.empty()) return Status(Code::kInvalidArgument, "the key is empty");
  if (key.size() <= kHighestKeyLimit) return {};
  return Status(Code::kInvalidArgument, "the key has " + std::to_string(key.size()) +
                                            " bytes, more than max-key-bytes can allow");
}

}  // namespace rutile::kv
