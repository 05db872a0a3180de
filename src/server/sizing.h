#pragma once

#include <cstddef>
#include <cstdint>

#include "engine/rocks/rocks_engine.h"
#include "server/server_options.h"

// Derives the sizes of a node's thread pools and engine from its machine. The "Automatic sizing"
// table in docs/operate/configuration.md lists the rules.
namespace rutile::server {

// The number of threads in each pool.
struct ThreadCounts {
  std::size_t client = 0;
  std::size_t region = 0;
  std::size_t apply = 0;
  std::size_t blocking = 0;
  std::size_t reads = 0;  // Not counting the threads that wait for the disk.
};

ThreadCounts ThreadCountsFor(std::size_t cpus);

// Returns the number of WAL streams, which `options` may leave open.
std::size_t LogStreamsFor(const ServerOptions& options);

// Returns the options of each WAL stream, with its share of the node's limits.
wal::Options LogOptionsFor(const ServerOptions& options);

// Sets the sizes of the memtables and the SSTs, and the number of background jobs. `disk_bytes` is
// the capacity of the engine's file system, or zero if it is unknown.
void SizeEngine(const ServerOptions& options, std::uint64_t disk_bytes,
                engine::RocksOptions* rocks);

}  // namespace rutile::server
