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
#include <string>
#include <vector>

#include "codec/integers.h"
#include "engine/rocks/blob/rocks_blobs.h"
#include "engine/rocks/rocks_log.h"
#include "engine/rocks/rocks_value_sizes.h"

namespace rutile::engine {
namespace {

// Returns the first supported compression type. RocksDB may have been built without any of them.
rocksdb::CompressionType FirstSupported(std::initializer_list<rocksdb::CompressionType> wanted) {
  const std::vector<rocksdb::CompressionType> known = rocksdb::GetSupportedCompressions();
  for (const rocksdb::CompressionType one : wanted) {
    if (std::find(known.begin(), known.end(), one) != known.end()) return one;
  }
  return rocksdb::kNoCompression;
}

// The prefix extractor of kWrite, which strips the version suffix from a key. With these prefixes
// in the Bloom filters, a seek skips the SSTs that have no version of the key. Without them, it
// reads a block from every level.
class VersionPrefixExtractor final : public rocksdb::SliceTransform {
 public:
  // The name is stored in SSTs. If the transform changes, the name must change too.
  const char* Name() const override { return "rutile.KeyOfVersion"; }
  rocksdb::Slice Transform(const rocksdb::Slice& key) const override {
    return {key.data(), key.size() - std::min(key.size(), kVersionBytes)};
  }
  bool InDomain(const rocksdb::Slice& key) const override { return key.size() >= kVersionBytes; }
};

constexpr char kMaxTimestampProperty[] = "rutile.max_ts";

// Records the highest timestamp in an SST of kWrite. Tombstones count, so that an iterator that
// needs a version never skips its deletion.
class MaxTimestampCollector final : public rocksdb::TablePropertiesCollector {
 public:
  struct Factory final : rocksdb::TablePropertiesCollectorFactory {
    const char* Name() const override { return kMaxTimestampProperty; }
    rocksdb::TablePropertiesCollector* CreateTablePropertiesCollector(Context) override {
      return std::make_unique<MaxTimestampCollector>().release();
    }
  };

  const char* Name() const override { return kMaxTimestampProperty; }
  rocksdb::Status AddUserKey(const rocksdb::Slice& key, const rocksdb::Slice&, rocksdb::EntryType,
                             rocksdb::SequenceNumber, std::uint64_t) override {
    if (key.size() < kVersionBytes) return {};
    max_ts_ = std::max(max_ts_, ~codec::DecodeBigEndian64(key.data() + key.size() - kVersionBytes));
    return {};
  }
  rocksdb::Status Finish(rocksdb::UserCollectedProperties* properties) override {
    std::string encoded;
    codec::PutFixed64(&encoded, max_ts_);
    (*properties)[kMaxTimestampProperty] = encoded;
    return {};
  }
  rocksdb::UserCollectedProperties GetReadableProperties() const override { return {}; }

 private:
  std::uint64_t max_ts_ = 0;
};

void ConfigureDurability(rocksdb::Options* out) {
  // Without a WAL, column families that are flushed separately would recover to different points.
  out->atomic_flush = true;
  // The caller decides whether to flush before closing. The failure of an automatic flush at
  // shutdown would go unnoticed.
  out->avoid_flush_during_shutdown = true;
  // Never resume after a failed write, because the state of the file is unknown. See RocksHealth.
  out->max_bgerror_resume_count = 0;
}

void ConfigureCompactions(const RocksOptions& options, rocksdb::Options* out) {
  out->compaction_style = rocksdb::kCompactionStyleLevel;
  out->level_compaction_dynamic_level_bytes = true;
  // The base level is as large as the four flushes that are compacted into it at a time.
  out->max_bytes_for_level_base =
      std::max<std::uint64_t>(4 * options.write_buffer_bytes, std::uint64_t{64} << 20);
  out->target_file_size_base = options.sst_bytes;
  // A compaction needs space for all its output before it frees its inputs. Small compactions still
  // fit on a nearly full disk, and they do not increase write amplification.
  out->max_compaction_bytes = std::max(2 * out->max_bytes_for_level_base, 8 * options.sst_bytes);
  // Only one compaction at a time can empty level 0, so a large machine divides it among threads.
  out->max_subcompactions = static_cast<std::uint32_t>(std::max(1, options.background_jobs / 4));
  // Read many blocks at a time. The default is one read for each block.
  out->compaction_readahead_size = std::size_t{2} << 20;
  // This lets the GC compaction filter also reach SSTs that would otherwise never be compacted.
  out->periodic_compaction_seconds = std::uint64_t{30} * 24 * 60 * 60;
  // Before RocksDB 8.7, a write stop for pending compactions may never end if the picker has just
  // skipped the file that needs compacting. So writes are only slowed down, never stopped.
  out->hard_pending_compaction_bytes_limit = 0;
  // Compactions use these statistics to prefer SSTs with many tombstones. Loading them reads at
  // most 20 files.
  out->skip_stats_update_on_db_open = false;
}

void ConfigureSstFormat(const RocksOptions& options, rocksdb::Options* out) {
  rocksdb::BlockBasedTableOptions table;
  table.block_cache = options.block_cache != nullptr ? options.block_cache->get()
                                                     : BlockCache(options.block_cache_bytes).get();
  table.block_size = std::size_t{8} << 10;
  table.format_version = 5;
  // With 10 bits per key, about 1% of the lookups of absent keys read a block.
  table.filter_policy.reset(rocksdb::NewBloomFilterPolicy(10));
  // Indexes and filters are charged to the block cache, so that memory does not grow with the data.
  // They are partitioned; otherwise, with data much larger than the cache, each read would load a
  // whole SST's index and filter.
  table.cache_index_and_filter_blocks = true;
  table.index_type = rocksdb::BlockBasedTableOptions::kTwoLevelIndexSearch;
  table.partition_filters = true;
  table.pin_l0_filter_and_index_blocks_in_cache = true;
  // After two adjacent blocks, a scan reads this far ahead, and then doubles the distance. A
  // network disk delivers this much about as fast as one block.
  table.initial_auto_readahead_size = std::size_t{64} << 10;
  out->table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));
  out->compression = FirstSupported({rocksdb::kLZ4Compression});
  // The bottommost level holds 90% of the data and is rewritten least often. Storing and reading a
  // third less there is worth a few more microseconds for an uncached read.
  out->bottommost_compression = FirstSupported({rocksdb::kZSTD, rocksdb::kLZ4Compression});
  // At this block size, level 1 compresses as well as higher levels, and it is faster.
  out->bottommost_compression_opts.level = 1;
  out->bottommost_compression_opts.enabled = true;
}

}  // namespace

void ConfigureRocks(const RocksOptions& options, rocksdb::Options* out) {
  if (options.env != nullptr) out->env = options.env;
  out->create_if_missing = true;
  out->create_missing_column_families = true;
  ConfigureDurability(out);
  ConfigureSstFormat(options, out);
  ConfigureCompactions(options, out);

  out->write_buffer_size = options.write_buffer_bytes;
  out->db_write_buffer_size = 3 * options.write_buffer_bytes;
  out->max_write_buffer_number = 4;
  // Most keys that are read were not written recently, and searching the memtable for one takes as
  // long as finding it in a cached block. A memtable Bloom filter avoids that search.
  out->memtable_prefix_bloom_size_ratio = 0.01;
  out->max_background_jobs = options.background_jobs;
  out->max_open_files = options.max_open_files;
  // Sync SSTs incrementally as they grow, and write no faster than the disk accepts. Otherwise the
  // syncs of the Raft log would wait behind a compaction's whole output.
  out->bytes_per_sync = std::size_t{1} << 20;
  out->strict_bytes_per_sync = true;
  // Otherwise the last reader of an obsolete SST would delete it, on whichever thread it runs.
  out->avoid_unnecessary_blocking_io = true;
  out->allow_mmap_reads = false;
  out->allow_mmap_writes = false;
  // Preallocated space would be unavailable to other files, and btrfs never frees the unused part.
  out->allow_fallocate = false;

  out->info_log = NewRocksLog(options.logger);
  // Rutile does not use RocksDB's periodic statistics dumps.
  out->stats_dump_period_sec = 0;
  out->stats_persist_period_sec = 0;
}

rocksdb::Env& RawEnvOf(const RocksOptions& options) {
  return options.raw_env != nullptr ? *options.raw_env : *rocksdb::Env::Default();
}

void ConfigureColumnFamily(ColumnFamily family, rocksdb::ColumnFamilyOptions* out) {
  if (family == ColumnFamily::kDefault || family == ColumnFamily::kWrite) {
    // This many consecutive tombstones come from a range deletion. Such an SST is marked for
    // compaction, so that the tombstones reach their data without waiting for further writes.
    constexpr std::size_t kDeletionsInARow = 256;
    out->table_properties_collector_factories.push_back(
        rocksdb::NewCompactOnDeletionCollectorFactory(kDeletionsInARow, kDeletionsInARow - 2));
  }
  // The memtable Bloom filter of kWrite holds prefixes, and kMeta has none.
  out->memtable_whole_key_filtering =
      family == ColumnFamily::kDefault || family == ColumnFamily::kLock;
  // Almost every lock is deleted soon, and scans must skip the tombstones until they are compacted.
  if (family == ColumnFamily::kLock) out->level0_file_num_compaction_trigger = 1;
  auto table = *out->table_factory->GetOptions<rocksdb::BlockBasedTableOptions>();
  if (family == ColumnFamily::kDefault) {
    // Values lie between the keys of a block, so each key that a search visits is a CPU cache miss.
    // The hash index and a short restart interval reduce the number of such keys.
    table.data_block_index_type = rocksdb::BlockBasedTableOptions::kDataBlockBinaryAndHash;
    table.block_restart_interval = 4;
    // RocksBlobs decides when these take effect.
    out->min_blob_size = kMinBlobBytes;
    out->blob_file_size = out->target_file_size_base;
    out->blob_compression_type = out->compression;
    out->blob_cache = table.block_cache;
    out->table_properties_collector_factories.push_back(NewBlobReferenceCollectorFactory());
    out->table_properties_collector_factories.push_back(NewValueSizeCollectorFactory());
  }
  if (family == ColumnFamily::kWrite) {
    out->table_properties_collector_factories.push_back(
        std::make_shared<MaxTimestampCollector::Factory>());
    out->prefix_extractor = std::make_shared<VersionPrefixExtractor>();
    // The filters contain one prefix for each key instead of one entry for each version. They are
    // partitioned, so a prefix seek must never go backward: it could miss keys.
    table.whole_key_filtering = false;
  }
  out->table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));
}

bool MayHaveVersionsAbove(std::uint64_t ts, const rocksdb::TableProperties& sst) {
  const auto found = sst.user_collected_properties.find(kMaxTimestampProperty);
  return found == sst.user_collected_properties.end() ||
         codec::Reader(found->second).Fixed64() > ts;
}

}  // namespace rutile::engine
