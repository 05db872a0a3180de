#pragma once

#include <atomic>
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
  // A path of the process, created when missing. RocksDB works on files of its own accord, not
  // through env's FileSystem.
  std::string directory = {};
  // Blocks of files, their indexes and filters. Filled as they are read.
  std::size_t block_cache_bytes = std::size_t{64} << 20;
  const BlockCache* block_cache = nullptr;  // Instead, for who changes its size later.
  // What one family may gather in memory before all are flushed. Beyond three times as much in
  // all families together, flushing starts too; a full one being written, memory is up to twice
  // that. Finding the place of a key in it is half of what applying costs, and grows as the buffer
  // outgrows the processor's caches: measured, 16 MiB against 64 saves 15 % of a put.
  std::size_t write_buffer_bytes = std::size_t{16} << 20;
  // Threads that flush and compact.
  int background_jobs = 3;
  // Of table files; a read from another one has to open it first. The rest of the process needs
  // descriptors too: posix::ShareFiles says how many there are.
  int max_open_files = 512;
  // Compactions fail, and are tried again, rather than leave less of the disk free than this: the
  // last of it is for flushes and for others.
  std::uint64_t kept_free_bytes = std::uint64_t{64} << 20;
  // While true, a flush that finds no space fails instead of waiting: for a process that is about
  // to end. Null: never. Outlives the engine.
  const std::atomic<bool>* hurry = nullptr;
  // For measurements: "name=value;..." as RocksDB calls its settings, instead of what they are
  // here.
  std::string overrides = {};
  // Of RocksDB's warnings and errors; null: nobody hears them. Outlives the engine.
  Logger* logger = nullptr;
  // Where the files are; the process's own file system when null. Must outlive the engine.
  rocksdb::Env* env = nullptr;
};

// The engine on RocksDB. Starts RocksDB's threads; closing does not flush.
//
// RocksDB's log is off for every write, and one flush takes the memory of all families and becomes
// visible on disk in one step: a crash goes back to the end of the last such flush. Flushes happen
// by themselves when buffers are full.
//
// A DeleteRange is carried out as a deletion of each key: see engine::DeleteRange() for many of
// them.
//
// After an error in the background (flush or compaction) every write fails, as after one that a
// write itself met: nothing is retried. Reads go on. A disk without space is no error: flushes wait
// for room, writes for flushes once the buffers are full, and compactions are tried again.
Result<std::unique_ptr<KvEngine>> OpenRocksEngine(const RocksOptions& options);

}  // namespace rutile::engine
