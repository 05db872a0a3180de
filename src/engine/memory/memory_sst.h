#pragma once

#include <memory>

#include "base/status.h"
#include "engine/kv_engine.h"
#include "engine/memory/sorted_map.h"
#include "env/env.h"

namespace rutile::engine {

// The tables of the engine in memory: images with one family in them.
Result<std::unique_ptr<TableWriter>> NewMemoryTable(FileSystem& files, const Table& table);
// kCorruption when the file does not verify.
Result<SortedMap> ReadMemoryTable(FileSystem& files, const Table& table);

}  // namespace rutile::engine
