#pragma once

#include <memory>
#include <string>
#include <vector>

#include "base/status.h"
#include "engine/kv_engine.h"
#include "engine/rocks/rocks_read.h"

namespace rocksdb {
class Env;
}

namespace rutile::engine {

// KvEngine's tables, in the format of RocksDB's own files. Their paths begin where the database's
// directory lies.

// `env` has no part in how the database waits for space: a table that does not fit fails.
Result<std::unique_ptr<TableWriter>> NewRocksTable(const RocksFamily& family, rocksdb::Env& env,
                                                   const std::string& path);
Status IngestIntoRocks(const RocksFamilies& families, const std::vector<Table>& tables);

}  // namespace rutile::engine
