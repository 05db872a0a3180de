#pragma once

#include <memory>

namespace rocksdb {
class FileSystem;
}

namespace rutile::engine {

// Turns off RocksDB's perf counters for the calling thread, unless it has a ReadMeter. They are on
// by default, and count every key comparison.
void DisablePerfCounters();

// Returns a file system that times the SST reads of threads with a ReadMeter. RocksDB can time them
// too, but then it also reads the clock in every step of an iterator.
std::shared_ptr<rocksdb::FileSystem> NewMeteredFileSystem(
    const std::shared_ptr<rocksdb::FileSystem>& base);

}  // namespace rutile::engine
