#pragma once

#include <memory>

#include "base/status.h"
#include "engine/kv_engine.h"
#include "engine/sorted_map.h"
#include "env/env.h"

namespace rutile::engine {

// Creates an external SST for the memory engine. It is an image in which only one column family has
// records.
Result<std::unique_ptr<SstWriter>> NewMemorySstWriter(FileSystem& files, const SstFile& sst);
std::unique_ptr<SstEncoder> NewMemorySstEncoder(ColumnFamily family);
Result<std::unique_ptr<SstReceiver>> NewMemorySstReceiver(FileSystem& files, const SstFile& sst);
// Reads an SST that NewMemorySstWriter() wrote. Returns kCorruption if the file is damaged.
Result<SortedMap> ReadMemorySst(FileSystem& files, const SstFile& sst);

}  // namespace rutile::engine
