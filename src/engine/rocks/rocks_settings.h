#pragma once

#include "engine/rocks/rocks_engine.h"

namespace rocksdb {
struct ColumnFamilyOptions;
struct Options;
}  // namespace rocksdb

namespace rutile::engine {

// Sets all RocksDB options for which the engine does not use the default.
void ConfigureRocks(const RocksOptions& options, rocksdb::Options* out);

// Adjusts the options that differ between column families.
void ConfigureColumnFamily(ColumnFamily family, rocksdb::ColumnFamilyOptions* out);

}  // namespace rutile::engine
