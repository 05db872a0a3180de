#include "engine/rocks/rocks_damage.h"

#include <rocksdb/convenience.h>
#include <rocksdb/db.h>
#include <rocksdb/metadata.h>
#include <rocksdb/table.h>

#include <algorithm>
#include <charconv>
#include <optional>
#include <utility>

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

rocksdb::Status VerifyTable(rocksdb::Env* env, const std::string& path) {
  rocksdb::Options options;
  options.env = env;
  rocksdb::BlockBasedTableOptions table;
  table.no_block_cache = true;  // It is about the disk, and the cache is for readers.
  options.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));
  return rocksdb::VerifySstFileChecksum(options, rocksdb::EnvOptions(), path);
}

// Later versions of RocksDB have no such call.
template <class Database>
bool DropTable(Database& db, const std::string& name) {
  if constexpr (requires { db.DeleteFile(name); }) {
    return db.DeleteFile(name).ok();
  } else {
    return false;
  }
}

}  // namespace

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
      for (const rocksdb::SstFileMetaData& file : level.files) {
        tables_[file.file_number] = {.family = family,
                                     .path = file.db_path + file.name,
                                     .first = file.smallestkey,
                                     .last = file.largestkey,
                                     .bytes = file.size};
      }
    }
  }
  std::erase_if(damaged_, [&](const auto& one) { return !tables_.contains(one.first); });
}

void RocksScrub::Verify(std::uint64_t number) {
  const auto found = tables_.find(number);
  if (found == tables_.end() || damaged_.contains(number)) return;
  const Table table = found->second;
  const rocksdb::Status status = VerifyTable(families_.db.GetEnv(), table.path);
  if (status.ok() || !IsDamage(status)) return;
  // It may have been compacted, and removed, since it was listed.
  ListTables();
  if (!tables_.contains(number)) return;
  damaged_[number] = {.family = table.family,
                      .first = table.first,
                      .last = table.last,
                      .what = table.path + ": " + status.ToString()};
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

// They go one by one, the oldest first, if there is nothing below them.
Status DropUppermostTables(const RocksFamily& family, const std::string& begin,
                           const std::string& end) {
  rocksdb::DB& db = family.db;
  // RocksDB would let a compaction choose a file that it is deleting, and fail for good then.
  RUTILE_RETURN_IF_ERROR(FromRocks(db.PauseBackgroundWork(), family.directory));
  rocksdb::ColumnFamilyMetaData metadata;
  db.GetColumnFamilyMetaData(family.handle, &metadata);
  const std::vector<rocksdb::SstFileMetaData>& newest_first = metadata.levels.front().files;
  for (auto file = newest_first.rbegin(); file != newest_first.rend(); ++file) {
    const bool inside = file->smallestkey >= begin && (end.empty() || file->largestkey < end);
    if (!inside || !DropTable(db, file->name)) break;
  }
  return FromRocks(db.ContinueBackgroundWork(), family.directory);
}

}  // namespace rutile::engine
