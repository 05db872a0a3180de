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

// These functions write and ingest external SSTs in RocksDB's format. Paths are relative to the
// parent of the database directory.

// `env` must not be the database's own Env, which waits for free space: an external SST that does
// not fit fails.
Result<std::unique_ptr<SstWriter>> NewRocksSstWriter(const RocksColumnFamily& family,
                                                     rocksdb::Env& env, const std::string& path);
std::unique_ptr<SstEncoder> NewRocksSstEncoder(const RocksColumnFamily& family);
Result<std::unique_ptr<SstReceiver>> NewRocksSstReceiver(const RocksColumnFamily& family,
                                                         rocksdb::Env& env,
                                                         const std::string& path);
Result<SstExtent> ExtentOfRocksSst(const RocksColumnFamily& family, const std::string& path);
// Implements KvEngine::Ingest() and KvEngine::IngestWithoutIsolation().
Status IngestIntoRocks(const RocksColumnFamilies& families, const std::vector<SstFile>& ssts,
                       bool is_isolated);

}  // namespace rutile::engine
