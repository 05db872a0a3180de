#pragma once

#include <cstddef>

#include "base/status.h"

namespace rutile::posix {

// A node requires an open-file limit of at least this.
inline constexpr std::size_t kMinFileLimit = 256;
// Below this, a few hundred clients or some tens of gigabytes of data reach the limit.
inline constexpr std::size_t kRecommendedFileLimit = 4096;

// Raises the limit on open files (including sockets) to the hard limit of getrlimit(2) if possible,
// and returns the resulting limit.
Result<std::size_t> RaiseFileLimit();

// How many file descriptors each part of a node may use.
struct FileShares {
  std::size_t engine = 0;
  std::size_t connections = 0;  // This covers connections from clients and from other nodes.
  bool is_low = false;          // The limit is usable, but the operator should be warned.
};

// Divides `limit` so that the node can always open its own files, because a node that cannot open a
// WAL file has to stop. Connections get the remainder. Returns kResourceExhausted if `limit` is too
// low to be usable.
Result<FileShares> DivideFileLimit(std::size_t limit);

}  // namespace rutile::posix
