#pragma once

#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>

#include "base/diagnostics/log.h"
#include "base/status.h"
#include "engine/kv_engine.h"
#include "engine/rocks/block_cache.h"

namespace rocksdb {
class Env;
}

namespace rutile::engine {

struct RocksOptions {
  // The database directory, which is created if missing. It is an operating system path, because
  // RocksDB does not access files through FileSystem.
  std::string directory = {};
  // The size of the cache for data, index and filter blocks. It fills on demand.
  std::size_t block_cache_bytes = std::size_t{64} << 20;
  // If set, this cache is used instead, so that the caller can resize it later.
  const BlockCache* block_cache = nullptr;
  // The memtable size of one column family at which all column families are flushed. A flush also
  // starts when all memtables together reach three times this size. Writes stall when the
  // unflushed memtables reach eight times this size.
  //
  // Memtable insertion is half the cost of applying a write, and gets slower as the memtable
  // outgrows the CPU caches: a put was measured to be 15% cheaper with 16 MiB than with 64 MiB.
  std::size_t write_buffer_bytes = std::size_t{16} << 20;
  // The size at which a compaction starts a new SST or blob file.
  std::uint64_t sst_bytes = std::uint64_t{16} << 20;
  // How often the engine looks for garbage in its SSTs and blob files.
  std::chrono::milliseconds blob_gc_interval = std::chrono::seconds(1);
  // The number of flush and compaction threads.
  int background_jobs = 3;
  // The number of SSTs and blob files that are kept open. A read from any other has to open it
  // first. The rest of the process needs descriptors too; posix::DivideFileLimit() computes the
  // engine's share.
  int max_open_files = 512;
  // A compaction fails and is retried later rather than leave less free space than this. The
  // reserve is for flushes and for other users of the disk.
  std::uint64_t reserved_free_bytes = std::uint64_t{64} << 20;
  // While this is true, a flush that finds no free space fails instead of waiting, for example
  // because the process is shutting down. Null means that flushes always wait. It must outlive the
  // engine.
  const std::atomic<bool>* fail_on_no_space = nullptr;
  // RocksDB options in the form "name=value;...", which override Rutile's. They are meant for
  // benchmarks.
  std::string overrides = {};
  // Receives RocksDB's warnings and errors; null discards them. It must outlive the engine.
  Logger* logger = nullptr;
  // The Env through which RocksDB accesses files, or null for the default one. It must outlive the
  // engine. Reads obey the thread's DiskPolicy only if it is built on NewDiskWaitFileSystem().
  rocksdb::Env* env = nullptr;
  // The Env that has the same files as `env` but does not decrypt them, or null for the default.
  rocksdb::Env* raw_env = nullptr;
};

// Opens the RocksDB engine and starts RocksDB's threads. Closing the engine does not flush.
//
// RocksDB's WAL is disabled, and each flush covers all column families atomically, so a crash goes
// back to the last completed flush. Flushes start automatically when memtables are full.
//
// A DeleteRange is executed as one point deletion for each key. Use KvEngine::DeleteRanges() for
// large ranges.
//
// After a failed write, flush or compaction, every write fails and nothing is retried, but reads
// keep working. There are two exceptions. On a full disk, flushes wait for free space, writes wait
// for flushes once the memtables are full, and compactions are retried. A compaction that meets a
// damaged SST leaves it for FindDamage() to report.
Result<std::unique_ptr<KvEngine>> OpenRocksEngine(const RocksOptions& options);

}  // namespace rutile::engine
