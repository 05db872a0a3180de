#include "engine/rocks/rocks_flush_trigger.h"

#include <rocksdb/db.h>
#include <rocksdb/write_batch.h>

#include <algorithm>
#include <cstdint>

namespace rutile::engine {
namespace {

// This is the greatest size that RocksDB accepts.
constexpr std::size_t kUnreachableMemtableBytes = std::size_t{64} << 30;
constexpr std::size_t kSkipListNodeBytes = 24;
constexpr std::size_t kChecksPerMemtable = 64;

}  // namespace

RocksFlushTrigger::RocksFlushTrigger(rocksdb::Options* settings)
    : max_bytes_of_each_(settings->write_buffer_size),
      max_bytes_of_all_(settings->db_write_buffer_size) {
  settings->write_buffer_size = kUnreachableMemtableBytes;
  settings->db_write_buffer_size = 0;
  // RocksDB derives these two from the size of a memtable.
  settings->arena_block_size = std::clamp<std::size_t>(max_bytes_of_each_ / 8, 4 << 10, 1 << 20);
  settings->memtable_prefix_bloom_size_ratio *=
      static_cast<double>(max_bytes_of_each_) / static_cast<double>(kUnreachableMemtableBytes);
}

void RocksFlushTrigger::OnWritten(const rocksdb::WriteBatch& batch) {
  unchecked_bytes_ += batch.GetDataSize() + batch.Count() * kSkipListNodeBytes;
}

bool RocksFlushTrigger::HasGrown() {
  const std::size_t step = max_bytes_of_each_ / kChecksPerMemtable;
  return unchecked_bytes_ > step && unchecked_bytes_.exchange(0) > step;
}

bool RocksFlushTrigger::AreMemtablesFull(const RocksColumnFamilies& families) const {
  std::uint64_t total = 0;
  for (rocksdb::ColumnFamilyHandle* handle : families.handles) {
    std::uint64_t bytes = 0;
    families.db.GetIntProperty(handle, rocksdb::DB::Properties::kCurSizeActiveMemTable, &bytes);
    if (bytes >= max_bytes_of_each_) return true;
    total += bytes;
  }
  return max_bytes_of_all_ != 0 && total >= max_bytes_of_all_;
}

}  // namespace rutile::engine
