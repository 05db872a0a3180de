#pragma once

#include <cstdint>
#include <string>

#include "base/status.h"

namespace rocksdb {
class DB;
class Env;
}  // namespace rocksdb

namespace rutile::engine {

// Deletes the SSTs and blob files in `directory` that the MANIFEST does not list, and returns their
// total size. A process that exits during a compaction leaves such files. Opening the engine
// deletes them too, but needs free space to do so; this function needs none.
//
// The engine must not be open. Nothing is deleted if the directory has no database or a damaged
// one. `env` has the same meaning as in RocksOptions.
Result<std::uint64_t> RemoveOrphanedSsts(const std::string& directory, rocksdb::Env* env = nullptr);

// Does the same for an open database, except for the files that readers or running jobs may use. A
// failed compaction deletes its own outputs only if no older job is running. `raw_env` is that of
// RocksOptions.
void RemoveOrphanedFiles(rocksdb::DB& db, rocksdb::Env& raw_env);

}  // namespace rutile::engine
