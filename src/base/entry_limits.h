#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "base/time.h"

// The sizes that every layer must agree on for a row to pass through all of them. They do not
// depend on settings, because a node must carry what another node, or an earlier setting, has
// admitted. See docs/internals/large-rows.md.
namespace rutile {

// The highest value of max-entry-bytes. It holds TiDB's largest row of 120 MiB.
inline constexpr std::size_t kEntryCeilingBytes = std::size_t{128} << 20;
// An entry above this size is large. Earlier releases cannot receive it, and a thread that sends
// heartbeats has no time to copy it.
inline constexpr std::size_t kLargeEntryBytes = std::size_t{16} << 20;
// Limits a message or a block that holds the largest entry or row and its smaller neighbors.
inline constexpr std::size_t kMessageCeilingBytes = kEntryCeilingBytes + (std::size_t{4} << 20);

// Returns how much longer than usual a healthy node may take to store `bytes` in one piece.
// Anything above 8 MiB, the default limit of an entry, gets at least the time of a large entry.
constexpr Duration LargeEntryAllowance(std::size_t bytes) {
  if (bytes <= kLargeEntryBytes / 2) return {};
  return Milliseconds(125) * static_cast<std::int64_t>(std::max(bytes, kLargeEntryBytes) >> 20);
}

}  // namespace rutile
