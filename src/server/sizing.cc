#include "server/sizing.h"

#include <sys/stat.h>

#include <algorithm>

namespace rutile::server {
namespace {

constexpr std::uint64_t kSizingMiB = std::uint64_t{1} << 20;

// A larger memtable makes each insertion slower, and pays off only at write rates that would
// otherwise flush several times a second. So the size follows the CPUs, and memory only limits it.
std::size_t WriteBufferBytes(const ServerOptions& options) {
  // A flush writes up to three memtables, and must fit into the disk's reserve.
  const std::uint64_t wanted =
      std::min(4 * kSizingMiB * options.cpus, options.replica.disk_reserve_bytes / 4);
  return std::min(std::clamp(wanted, 16 * kSizingMiB, 256 * kSizingMiB), options.memory.memtable);
}

// RocksDB's metadata and the number of open files grow with the number of SSTs. The upper bound is
// half a region, so that a region still consists of whole files.
std::uint64_t SstBytes(std::uint64_t disk_bytes) {
  constexpr std::uint64_t kSstsOnAFullDisk = 16'384;
  return std::clamp(disk_bytes / kSstsOnAFullDisk, 16 * kSizingMiB, 128 * kSizingMiB);
}

}  // namespace

// Client threads also serve short reads, so they get the largest share.
ThreadCounts ThreadCountsFor(std::size_t cpus) {
  return {.client = std::clamp<std::size_t>(cpus / 2, 1, 32),
          .region = std::clamp<std::size_t>(cpus / 4, 1, 16),
          .apply = std::clamp<std::size_t>(cpus / 4, 1, 16),
          .blocking = std::clamp<std::size_t>(cpus / 4, 2, 16),
          .reads = std::clamp<std::size_t>(cpus, 1, 64)};
}

// The number is odd, because the ids of older regions lie four apart.
std::size_t LogStreamsFor(const ServerOptions& options) {
  if (options.log_streams != 0) return options.log_streams;
  // Further streams would not be on the disk that the operator has chosen for the first.
  struct stat data = {};
  struct stat log = {};
  if (::stat(options.data.c_str(), &data) == 0 &&
      ::stat((options.data + "/" + options.log.directory).c_str(), &log) == 0 &&
      log.st_dev != data.st_dev) {
    return 1;
  }
  return 1 + 2 * std::min<std::size_t>(options.cpus / 16, 2);
}

wal::Options LogOptionsFor(const ServerOptions& options) {
  constexpr std::uint64_t kMinSegmentsPerStream = 16;
  // Two spare segments, the one that is being prepared, and one that waits for its compaction.
  constexpr int kExtraSegments = 4;
  constexpr std::uint64_t kSegmentUnit = 64 << 10;
  const std::size_t streams = LogStreamsFor(options);
  const std::uint64_t bytes =
      options.log_disk_bytes != 0 ? options.log_disk_bytes / streams : 1024 * kSizingMiB;
  wal::Options log = options.log;
  log.segment_bytes = std::clamp(bytes / kMinSegmentsPerStream / kSegmentUnit * kSegmentUnit,
                                 kSegmentUnit, log.segment_bytes);
  log.max_segments = static_cast<int>(bytes / log.segment_bytes) - kExtraSegments;
  // By default this is the size of a region, whose snapshot is cheaper than a longer log.
  log.max_region_bytes = bytes / 4;
  log.max_index_bytes = options.memory.log_index / streams;
  return log;
}

void SizeEngine(const ServerOptions& options, std::uint64_t disk_bytes,
                engine::RocksOptions* rocks) {
  rocks->write_buffer_bytes = WriteBufferBytes(options);
  rocks->sst_bytes = SstBytes(disk_bytes);
  rocks->background_jobs = static_cast<int>(std::clamp<std::size_t>(options.cpus / 2, 3, 32));
}

}  // namespace rutile::server
