#include "engine/rocks/rocks_settings.h"

#include <rocksdb/cache.h>
#include <rocksdb/convenience.h>
#include <rocksdb/filter_policy.h>
#include <rocksdb/options.h>
#include <rocksdb/slice_transform.h>
#include <rocksdb/table.h>
#include <rocksdb/utilities/table_properties_collectors.h>

#include <algorithm>
#include <initializer_list>
#include <memory>
#include <vector>

#include "engine/rocks/rocks_log.h"

namespace rutile::engine {
namespace {

// The first that there is: RocksDB may have been built without any given algorithm.
rocksdb::CompressionType FirstOf(std::initializer_list<rocksdb::CompressionType> wanted) {
  const std::vector<rocksdb::CompressionType> known = rocksdb::GetSupportedCompressions();
  for (const rocksdb::CompressionType one : wanted) {
    if (std::find(known.begin(), known.end(), one) != known.end()) return one;
  }
  return rocksdb::kNoCompression;
}

// What of a key in kWrite its versions have in common. With this in its filters, a file that has no
// version of a key is passed by; without, whoever looks for one reads a block of every level.
class KeyOfVersion final : public rocksdb::SliceTransform {
 public:
  // Stands in files: other bytes need another name.
  const char* Name() const override { return "rutile.KeyOfVersion"; }
  rocksdb::Slice Transform(const rocksdb::Slice& key) const override {
    return {key.data(), key.size() - std::min(key.size(), kVersionBytes)};
  }
  bool InDomain(const rocksdb::Slice& key) const override { return key.size() >= kVersionBytes; }
};

void ConfigureDurability(rocksdb::Options* out) {
  // Without a log, families flushed one by one would come back at different moments.
  out->atomic_flush = true;
  // Whoever closes decides whether to flush. What would happen here by itself is a flush whose
  // failure nobody sees.
  out->avoid_flush_during_shutdown = true;
  // After a failed write nothing is known about the file: see RocksHealth.
  out->max_bgerror_resume_count = 0;
}

void ConfigureCompactions(rocksdb::Options* out) {
  out->compaction_style = rocksdb::kCompactionStyleLevel;
  out->level_compaction_dynamic_level_bytes = true;
  // A compaction needs room for all that it writes before it gives any back. Small ones find it on
  // a disk that is nearly full too, and write no more in all.
  out->max_bytes_for_level_base = std::uint64_t{64} << 20;
  out->target_file_size_base = std::uint64_t{16} << 20;
  out->max_compaction_bytes = std::uint64_t{128} << 20;
  // One read for many blocks; by default there is one for each.
  out->compaction_readahead_size = std::size_t{2} << 20;
  // Garbage that is left to compactions also goes from files that nothing else rewrites.
  out->periodic_compaction_seconds = std::uint64_t{30} * 24 * 60 * 60;
  // A stop for want of compactions may never end in versions before 8.7, if the file that should be
  // compacted was just passed by. So writes are slowed down, and not stopped.
  out->hard_pending_compaction_bytes_limit = 0;
  // Compactions look for files full of deletions. What they go by is read from 20 files at most.
  out->skip_stats_update_on_db_open = false;
}

void ConfigureTables(const RocksOptions& options, rocksdb::Options* out) {
  rocksdb::BlockBasedTableOptions table;
  table.block_cache = options.block_cache != nullptr ? options.block_cache->get()
                                                     : BlockCache(options.block_cache_bytes).get();
  table.block_size = std::size_t{8} << 10;
  table.format_version = 5;
  // One key in a hundred that is absent costs a read of its block.
  table.filter_policy.reset(rocksdb::NewBloomFilterPolicy(10));
  // Indexes and filters count against the cache, so that memory does not grow with the data. In
  // small parts: else, with data that are many times the cache, each read brings in all of a
  // file's.
  table.cache_index_and_filter_blocks = true;
  table.index_type = rocksdb::BlockBasedTableOptions::kTwoLevelIndexSearch;
  table.partition_filters = true;
  table.pin_l0_filter_and_index_blocks_in_cache = true;
  out->table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));
  out->compression = FirstOf({rocksdb::kLZ4Compression});
  // Nine tenths of the data are in the lowest level, and are written least often: a third less to
  // keep and to read is worth some microseconds more for a read that comes from a file.
  out->bottommost_compression = FirstOf({rocksdb::kZSTD, rocksdb::kLZ4Compression});
  // Blocks of this size come out as small as at higher levels, and faster.
  out->bottommost_compression_opts.level = 1;
  out->bottommost_compression_opts.enabled = true;
}

}  // namespace

void ConfigureRocks(const RocksOptions& options, rocksdb::Options* out) {
  if (options.env != nullptr) out->env = options.env;
  out->create_if_missing = true;
  out->create_missing_column_families = true;
  ConfigureDurability(out);
  ConfigureTables(options, out);
  ConfigureCompactions(out);

  out->write_buffer_size = options.write_buffer_bytes;
  out->db_write_buffer_size = 3 * options.write_buffer_bytes;
  out->max_write_buffer_number = 4;
  out->max_background_jobs = options.background_jobs;
  out->max_open_files = options.max_open_files;
  // Writes out files as they grow, instead of all at the sync, and no faster than the disk takes
  // it: else the syncs of the log wait behind all that a compaction has written.
  out->bytes_per_sync = std::size_t{1} << 20;
  out->strict_bytes_per_sync = true;
  out->allow_mmap_reads = false;
  out->allow_mmap_writes = false;
  // What a file may come to need would be missing elsewhere, and btrfs never gives the rest back.
  out->allow_fallocate = false;

  out->info_log = NewRocksLog(options.logger);
  // Nobody reads its periodic reports.
  out->stats_dump_period_sec = 0;
  out->stats_persist_period_sec = 0;
}

void ConfigureFamily(Family family, rocksdb::ColumnFamilyOptions* out) {
  if (family == Family::kDefault || family == Family::kWrite) {
    // So many deletions in a row are of a range. They go down to their data without waiting for
    // further writes to push them there.
    constexpr std::size_t kDeletionsInARow = 256;
    out->table_properties_collector_factories.push_back(
        rocksdb::NewCompactOnDeletionCollectorFactory(kDeletionsInARow, kDeletionsInARow - 2));
  }
  if (family == Family::kDefault || family == Family::kLock) {
    // Most keys that are read were not written just now, and to search for them in the write buffer
    // takes as long as to find them in a cached block.
    out->memtable_whole_key_filtering = true;
    out->memtable_prefix_bloom_size_ratio = 0.01;
  }
  auto table = *out->table_factory->GetOptions<rocksdb::BlockBasedTableOptions>();
  if (family == Family::kDefault) {
    // With values in between, each key that a search passes in a block misses the processor's
    // cache.
    table.data_block_index_type = rocksdb::BlockBasedTableOptions::kDataBlockBinaryAndHash;
    table.block_restart_interval = 4;
  }
  if (family == Family::kWrite) {
    out->prefix_extractor = std::make_shared<KeyOfVersion>();
    // Filters have each key once, with all of its versions, instead of each version.
    table.whole_key_filtering = false;
    // Seeking backward by a prefix loses keys where filters are in parts.
    table.partition_filters = false;
  }
  out->table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));
}

}  // namespace rutile::engine
