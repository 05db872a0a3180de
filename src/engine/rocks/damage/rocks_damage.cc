#include "engine/rocks/damage/rocks_damage.h"

#include <rocksdb/cache.h>
#include <rocksdb/convenience.h>
#include <rocksdb/db.h>
#include <rocksdb/filter_policy.h>
#include <rocksdb/metadata.h>
#include <rocksdb/table.h>

#include <algorithm>
#include <charconv>
#include <optional>
#include <utility>

#include "engine/rocks/damage/rocks_meta_copies.h"
#include "engine/rocks/damage/rocks_sst_dropper.h"
#include "engine/rocks/rocks_status.h"

namespace rutile::engine {
namespace {

// One step of the scrubber verifies SSTs until it has read this much. Opening a file has a cost of
// its own, so a small SST counts as the minimum.
constexpr std::uint64_t kScrubStepBytes = std::uint64_t{16} << 20;
constexpr std::uint64_t kScrubMinSstBytes = std::uint64_t{256} << 10;

// "... in /data/kv/000012.sst offset 5 size 9": all that RocksDB tells of where it is.
std::optional<std::uint64_t> TableNumberIn(const std::string& text) {
  const std::size_t end = text.rfind(".sst");
  if (end == std::string::npos || end == 0) return std::nullopt;
  const std::size_t begin = text.find_last_not_of("0123456789", end - 1) + 1;
  std::uint64_t number = 0;
  const auto [stop, error] = std::from_chars(text.data() + begin, text.data() + end, number);
  if (error != std::errc() || stop != text.data() + end) return std::nullopt;
  return number;
}

// Returns the key range of the files that can only be compacted, and so dropped, together with the
// one at `index`: below level 0, the versions of one key may be spread over neighbors.
std::pair<std::string, std::string> DropRangeOf(const rocksdb::LevelMetaData& level,
                                                std::size_t index) {
  const std::vector<rocksdb::SstFileMetaData>& files = level.files;
  const auto continues = [&](std::size_t i) {
    return level.level > 0 && i > 0 && i < files.size() &&
           files[i - 1].largestkey == files[i].smallestkey;
  };
  std::size_t first = index;
  std::size_t last = index;
  while (continues(first)) --first;
  while (continues(last + 1)) ++last;
  return {files[first].smallestkey, files[last].largestkey};
}

}  // namespace

rocksdb::Status VerifySst(rocksdb::Env& env, const std::string& path) {
  rocksdb::BlockBasedTableOptions table;
  // RocksDB's verification skips the partitions of a filter, so the reader is made to load them
  // when it opens the file. The cache is private, so that every block comes from the disk.
  table.block_cache = rocksdb::NewLRUCache(/*capacity=*/0, /*num_shard_bits=*/0);
  table.filter_policy.reset(rocksdb::NewBloomFilterPolicy(10));
  table.metadata_cache_options.partition_pinning = rocksdb::PinningTier::kAll;
  rocksdb::Options options;
  options.env = &env;
  options.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));
  return rocksdb::VerifySstFileChecksum(options, rocksdb::EnvOptions(), path);
}

void RocksSuspects::Note(const rocksdb::Status& status) {
  if (status.ok() || !IsDamage(status)) return;
  const std::optional<std::uint64_t> number = TableNumberIn(status.ToString());
  if (!number) return;
  MutexLock lock(mutex_);
  numbers_.insert(*number);
}

std::set<std::uint64_t> RocksSuspects::Take() {
  MutexLock lock(mutex_);
  return std::exchange(numbers_, {});
}

std::vector<Damage> RocksScrub::Step() {
  const std::set<std::uint64_t> suspects = families_.suspects.Take();
  auto next = tables_.upper_bound(verified_);
  if (next == tables_.end() || !suspects.empty() || !damaged_.empty()) {
    // Listing them all holds RocksDB up for a moment: so only when there is a need.
    if (next == tables_.end()) verified_ = 0;
    ListTables();
    next = tables_.upper_bound(verified_);
  }
  for (std::uint64_t bytes = 0; next != tables_.end() && bytes < kScrubStepBytes;) {
    verified_ = next->first;
    bytes += std::max(next->second.bytes, kScrubMinSstBytes);
    Verify(verified_);  // This may list the SSTs again.
    next = tables_.upper_bound(verified_);
  }
  if (next == tables_.end()) passes_.fetch_add(1, std::memory_order_relaxed);
  for (const std::uint64_t number : suspects) Verify(number);
  PauseCompactions();
  std::vector<Damage> all;
  all.reserve(damaged_.size());
  for (const auto& [number, damage] : damaged_) all.push_back(damage);
  return all;
}

void RocksScrub::ListTables() {
  tables_.clear();
  for (const Family family : kAllFamilies) {
    rocksdb::ColumnFamilyMetaData metadata;
    families_.db.GetColumnFamilyMetaData(families_.Of(family).handle, &metadata);
    for (const rocksdb::LevelMetaData& level : metadata.levels) {
      for (std::size_t i = 0; i < level.files.size(); ++i) {
        const rocksdb::SstFileMetaData& file = level.files[i];
        auto [first, last] = DropRangeOf(level, i);
        tables_[file.file_number] = {.family = family,
                                     .path = file.db_path + file.name,
                                     .first = std::move(first),
                                     .last = std::move(last),
                                     .bytes = file.size,
                                     .level = level.level};
      }
    }
  }
  std::erase_if(damaged_, [&](const auto& one) { return !tables_.contains(one.first); });
}

void RocksScrub::Verify(std::uint64_t number) {
  const auto found = tables_.find(number);
  if (found == tables_.end() || damaged_.contains(number)) return;
  const Table table = found->second;
  const bool is_meta = table.family == Family::kMeta;
  const rocksdb::Status status = VerifySst(*families_.db.GetEnv(), table.path);
  if (status.ok() && is_meta) families_.meta_copies.Refresh(table.path);
  if (!IsDamage(status)) return;
  // It may have been compacted, and removed, since it was listed.
  ListTables();
  if (!tables_.contains(number)) return;
  if (is_meta && families_.meta_copies.Restore(table.path, status.ToString())) return;
  damaged_[number] = {.family = table.family,
                      .first = table.first,
                      .last = table.last,
                      .what = table.path + ": " + status.ToString(),
                      .file = number};
}

void RocksScrub::VerifyMeta() {
  ListTables();
  std::vector<std::uint64_t> numbers;
  for (const auto& [number, table] : tables_) {
    if (table.family == Family::kMeta) numbers.push_back(number);
  }
  for (const std::uint64_t number : numbers) Verify(number);
  tables_.clear();  // The first step lists them again.
}

Status RocksScrub::Drop(const Damage& sst) {
  ListTables();
  const auto found = tables_.find(sst.file);
  if (found == tables_.end()) return {};
  const Table table = found->second;
  if (table.first < sst.first || sst.last < table.last) {
    // More would go than the caller expects. The next step reports the new range.
    damaged_.erase(sst.file);
    Verify(sst.file);
    return Status(Code::kUnavailable, table.path + " has new neighbors");
  }
  RUTILE_RETURN_IF_ERROR(dropper_.Drop(families_.Of(table.family), table.path, table.level));
  ListTables();
  PauseCompactions();
  return {};
}

void RocksScrub::PauseCompactions() {
  for (const Family family : kAllFamilies) {
    bool pause = false;
    for (const auto& [number, damage] : damaged_) pause = pause || damage.family == family;
    bool& paused = paused_[static_cast<std::size_t>(family)];
    if (pause == paused) continue;
    // If it fails, they fail one after the other, and it is tried again.
    if (families_.db
            .SetOptions(families_.Of(family).handle,
                        {{"disable_auto_compactions", pause ? "true" : "false"}})
            .ok()) {
      paused = pause;
    }
  }
}

Status DropTables(const RocksFamily& family, const std::string& begin, const std::string& end) {
  rocksdb::DB& db = family.db;
  const rocksdb::Slice lower(begin);
  const rocksdb::Slice upper(end);
  const rocksdb::RangePtr range(&lower, end.empty() ? nullptr : &upper);
  const rocksdb::Status status =
      rocksdb::DeleteFilesInRanges(&db, family.handle, &range, 1, /*include_end=*/false);
  return FromRocks(status, family.directory);
}

}  // namespace rutile::engine
