#pragma once

#include <memory>
#include <string>

#include "base/status.h"
#include "engine/kv_engine.h"
#include "env/env.h"

namespace rutile::engine {

// Opens the deterministic in-memory engine, which replaces RocksDB in simulations.
//
// Flush() atomically replaces one file in `directory` with an image of all column families, and
// opening reads that image. A crash therefore goes back to the last Flush() that succeeded, or that
// failed after its image had become durable. Flush() writes all the data, whereas a snapshot only
// copies four pointers. The engine has the same caches as the RocksDB engine; see WithCaches().
//
// There are no background compactions: only Compact() runs the compaction filter. Unlike in
// RocksDB, a snapshot still sees the records that the filter drops. DropFiles() takes data from
// snapshots and brings back older values, as it may in RocksDB.
//
// `directory` is relative to the root of `files` and is created if missing. `files` must outlive
// the engine, and so must `is_cold` unless it is null; see SimulatedMisses.
Result<std::unique_ptr<KvEngine>> OpenMemoryEngine(FileSystem& files, std::string directory,
                                                   const bool* is_cold = nullptr);

}  // namespace rutile::engine
