#pragma once

#include <cstddef>

#include "base/status.h"

namespace rutile::posix {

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
