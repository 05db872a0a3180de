#pragma once

#include <cstdint>
#include <string>

#include "base/status.h"

namespace rocksdb {
class Env;
}

namespace rutile::engine {

// Removes the table files in `directory` that belong to nothing, and returns how many bytes they
// had. A process that ends in the middle of a compaction leaves some. Opening the engine removes
// them as well, but needs space for that; this needs none.
//
// No engine may be open there. Nothing is removed where there is no engine, or a damaged one.
// `env`: as in RocksOptions.
Result<std::uint64_t> RemoveOrphanedTables(const std::string& directory,
                                           rocksdb::Env* env = nullptr);

}  // namespace rutile::engine
