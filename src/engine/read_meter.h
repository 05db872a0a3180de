#pragma once

#include <cstdint>

namespace rutile::engine {

// The work that reads have caused in RocksDB, as its PerfContext counts it.
struct ReadCounts {
  std::uint64_t tombstones_skipped = 0;
  std::uint64_t keys_skipped = 0;  // The internal keys that iterators have stepped over.
  std::uint64_t block_cache_hits = 0;
  std::uint64_t block_reads = 0;  // The blocks that were read from files.
  std::uint64_t block_read_bytes = 0;
  std::uint64_t block_read_nanos = 0;

  ReadCounts& operator+=(const ReadCounts& other) {
    tombstones_skipped += other.tombstones_skipped;
    keys_skipped += other.keys_skipped;
    block_cache_hits += other.block_cache_hits;
    block_reads += other.block_reads;
    block_read_bytes += other.block_read_bytes;
    block_read_nanos += other.block_read_nanos;
    return *this;
  }
};

// Counts the work of the calling thread's reads for as long as it exists. The counters are
// thread-local, and turned off while the thread has no meter. The memory engine counts nothing.
//
// It must stay on the thread that created it, and a thread may have only one at a time.
class ReadMeter {
 public:
  ReadMeter();
  ~ReadMeter();
  ReadMeter(const ReadMeter&) = delete;
  ReadMeter& operator=(const ReadMeter&) = delete;

  ReadCounts counts() const;
};

}  // namespace rutile::engine
