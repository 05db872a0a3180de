#include "engine/rocks/rocks_read_meter.h"

#include <rocksdb/file_system.h>
#include <rocksdb/perf_context.h>
#include <rocksdb/perf_level.h>
#include <rocksdb/system_clock.h>

#include <string>
#include <utility>

#include "base/check.h"
#include "engine/read_meter.h"

namespace rutile::engine {
namespace {

bool& ThreadHasMeter() {
  thread_local bool has_meter = false;
  return has_meter;
}

class MeteredFile final : public rocksdb::FSRandomAccessFileOwnerWrapper {
 public:
  using FSRandomAccessFileOwnerWrapper::FSRandomAccessFileOwnerWrapper;

  rocksdb::IOStatus Read(std::uint64_t offset, std::size_t size, const rocksdb::IOOptions& options,
                         rocksdb::Slice* result, char* scratch,
                         rocksdb::IODebugContext* debug) const override {
    if (!ThreadHasMeter()) return target()->Read(offset, size, options, result, scratch, debug);
    rocksdb::SystemClock& timer = *rocksdb::SystemClock::Default();
    const std::uint64_t begin = timer.NowNanos();
    rocksdb::IOStatus status = target()->Read(offset, size, options, result, scratch, debug);
    rocksdb::get_perf_context()->block_read_time += timer.NowNanos() - begin;
    return status;
  }
};

class MeteredFileSystem final : public rocksdb::FileSystemWrapper {
 public:
  using FileSystemWrapper::FileSystemWrapper;

  const char* Name() const override { return "MeteredFileSystem"; }

  rocksdb::IOStatus NewRandomAccessFile(const std::string& path,
                                        const rocksdb::FileOptions& options,
                                        std::unique_ptr<rocksdb::FSRandomAccessFile>* file,
                                        rocksdb::IODebugContext* debug) override {
    rocksdb::IOStatus status = target()->NewRandomAccessFile(path, options, file, debug);
    if (status.ok()) *file = std::make_unique<MeteredFile>(std::move(*file));
    return status;
  }
};

}  // namespace

// PerfContext::Reset() would clear a hundred counters.
ReadMeter::ReadMeter() {
  RUTILE_CHECK(!ThreadHasMeter());
  ThreadHasMeter() = true;
  rocksdb::SetPerfLevel(rocksdb::PerfLevel::kEnableCount);
  rocksdb::PerfContext& perf = *rocksdb::get_perf_context();
  perf.internal_delete_skipped_count = perf.internal_key_skipped_count = 0;
  perf.block_cache_hit_count = perf.block_read_count = 0;
  perf.block_read_byte = perf.block_read_time = 0;
  perf.blob_cache_hit_count = perf.blob_read_count = perf.blob_read_byte = 0;
}

ReadMeter::~ReadMeter() {
  ThreadHasMeter() = false;
  DisablePerfCounters();
}

ReadCounts ReadMeter::counts() const {
  const rocksdb::PerfContext& perf = *rocksdb::get_perf_context();
  return {.tombstones_skipped = perf.internal_delete_skipped_count,
          .keys_skipped = perf.internal_key_skipped_count,
          .block_cache_hits = perf.block_cache_hit_count + perf.blob_cache_hit_count,
          .block_reads = perf.block_read_count + perf.blob_read_count,
          .block_read_bytes = perf.block_read_byte + perf.blob_read_byte,
          .block_read_nanos = perf.block_read_time};
}

void DisablePerfCounters() {
  if (!ThreadHasMeter()) rocksdb::SetPerfLevel(rocksdb::PerfLevel::kDisable);
}

std::shared_ptr<rocksdb::FileSystem> NewMeteredFileSystem(
    const std::shared_ptr<rocksdb::FileSystem>& base) {
  return std::make_shared<MeteredFileSystem>(base);
}

}  // namespace rutile::engine
