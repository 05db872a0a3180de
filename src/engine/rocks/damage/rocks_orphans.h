#pragma once

#include <cstdint>
#include <string>

#include "base/status.h"

namespace rocksdb {
class Env;
}

namespace rutile::engine {

// Deletes the SSTs and blob files in `directory` that the MANIFEST does not list, and returns their
// total size. A process that exits during a compaction leaves such files. Opening the engine
// deletes them too, but needs free space to do so; this function needs none.
//
// The engine must not be open. Nothing is deleted if the directory has no database or a damaged
// one. `env` has the same meaning as in RocksOptions.
Result<std::uint64_t> RemoveOrphanedSsts(const std::string& directory, rocksdb::Env* env = nullptr);

}  // namespace rutile::engine
