#pragma once

#include <cstdint>

#include "engine/rocks/rocks_engine.h"

namespace rocksdb {
struct ColumnFamilyOptions;
struct Options;
struct TableProperties;
}  // namespace rocksdb

namespace rutile::engine {

// Sets all RocksDB options for which the engine does not use the default.
void ConfigureRocks(const RocksOptions& options, rocksdb::Options* out);

rocksdb::Env& RawEnvOf(const RocksOptions& options);

// Adjusts the options that differ between column families.
void ConfigureColumnFamily(ColumnFamily family, rocksdb::ColumnFamilyOptions* out);

// Returns false if an SST of kWrite certainly has no version above the timestamp `ts`.
bool MayHaveVersionsAbove(std::uint64_t ts, const rocksdb::TableProperties& sst);

}  // namespace rutile::engine
