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

// One step of the scrubber verifies SSTs until it has read at least this much. Opening a file has a
// cost of its own, so a small SST counts as the minimum.
constexpr std::uint64_t kScrubStepBytes = std::uint64_t{16} << 20;
constexpr std::uint64_t kScrubMinSstBytes = std::uint64_t{256} << 10;
// A large engine has larger steps. At one step in four seconds, a pass takes at most two days.
constexpr std::uint64_t kMaxScrubStepsPerPass = 43'200;

// Extracts the file number from a message such as "... in /data/kv/000012.sst offset 5 size 9".
// RocksDB reports the location of an error only in this form.
std::optional<std::uint64_t> ParseEngineFileNumber(const std::string& text, const char* extension) {
  const std::size_t end = text.rfind(extension);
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

void RocksSuspects::Record(const rocksdb::Status& status) {
  if (status.ok() || !IsDamage(status)) return;
  std::optional<std::uint64_t> number = ParseEngineFileNumber(status.ToString(), ".sst");
  if (!number) number = ParseEngineFileNumber(LastAccessedBlobFile(), ".blob");
  if (!number) return;
  MutexLock lock(mutex_);
  numbers_.insert(*number);
}

std::set<std::uint64_t> RocksSuspects::TakeAll() {
  MutexLock lock(mutex_);
  return std::exchange(numbers_, {});
}

std::vector<Damage> RocksScrubber::Step() {
  const std::set<std::uint64_t> suspects = families_.suspects.TakeAll();
  auto next = sizes_.upper_bound(last_verified_);
  if (next == sizes_.end() || !suspects.empty() || !damaged_.empty()) {
    // Listing all SSTs blocks RocksDB briefly, so it is done only when necessary.
    if (next == sizes_.end()) last_verified_ = 0;
    ListSsts();
    next = sizes_.upper_bound(last_verified_);
  }
  const std::uint64_t step_bytes = std::max(kScrubStepBytes, total_bytes_ / kMaxScrubStepsPerPass);
  std::uint64_t bytes = bytes_ahead_;
  while (next != sizes_.end() && bytes < step_bytes) {
    last_verified_ = next->first;
    bytes += std::max(next->second, kScrubMinSstBytes);
    Verify(last_verified_);  // This may list the SSTs again.
    next = sizes_.upper_bound(last_verified_);
  }
  bytes_ahead_ = bytes - std::min(bytes, step_bytes);
  if (next == sizes_.end()) passes_.fetch_add(1, std::memory_order_relaxed);
  for (const std::uint64_t number : suspects) Verify(number);
  UpdateCompactionPauses();
  std::vector<Damage> all = damaged_blobs_.Current(families_.Of(ColumnFamily::kDefault));
  for (const auto& [number, sst] : damaged_) all.push_back(sst.damage);
  return all;
}

void RocksScrubber::ListSsts() {
  ssts_.clear();
  for (const ColumnFamily family : kAllColumnFamilies) {
    rocksdb::ColumnFamilyMetaData metadata;
    families_.db.GetColumnFamilyMetaData(families_.Of(family).handle, &metadata);
    for (const rocksdb::LevelMetaData& level : metadata.levels) {
      for (std::size_t i = 0; i < level.files.size(); ++i) {
        const rocksdb::SstFileMetaData& file = level.files[i];
        auto [first, last] = DropRangeOf(level, i);
        ssts_[file.file_number] = {.family = family,
                                   .path = file.db_path + file.name,
                                   .first = std::move(first),
                                   .last = std::move(last),
                                   .bytes = file.size,
                                   .level = level.level};
      }
    }
  }
  std::erase_if(damaged_, [&](const auto& one) { return !ssts_.contains(one.first); });
  blobs_ = catalog_.Current();
  sizes_.clear();
  for (const auto& [number, sst] : ssts_) sizes_[number] = sst.bytes;
  for (const auto& [number, blob] : blobs_->files) {
    if (blob.live_bytes > 0) sizes_[number] = blob.record_bytes;
  }
  total_bytes_ = 0;
  for (const auto& [number, bytes] : sizes_) total_bytes_ += bytes;
}

void RocksScrubber::Verify(std::uint64_t number) {
  if (blobs_->files.contains(number) && sizes_.contains(number)) {
    // The SSTs that refer to the file may have been compacted since they were listed.
    const std::shared_ptr<const BlobLayout> layout = catalog_.Current();
    const auto blob = layout->files.find(number);
    if (blob == layout->files.end() || blob->second.live_bytes == 0) return;
    return damaged_blobs_.Verify(families_.Of(ColumnFamily::kDefault), *layout, number);
  }
  const auto found = ssts_.find(number);
  if (found == ssts_.end() || damaged_.contains(number)) return;
  const SstInfo info = found->second;
  const bool is_meta = info.family == ColumnFamily::kMeta;
  // The iterator keeps compactions from deleting the SST. One that stayed open for seconds after
  // its deletion would be reported as lost.
  std::unique_ptr<rocksdb::Iterator> pin;
  if (info.bytes > kScrubStepBytes)
    pin.reset(families_.db.NewIterator(rocksdb::ReadOptions(), families_.Of(info.family).handle));
  const rocksdb::Status status = VerifySst(*families_.db.GetEnv(), info.path);
  pin.reset();
  if (status.ok() && is_meta) families_.meta_copies.Refresh(info.path);
  if (!IsDamage(status)) return;
  // It may have been compacted, and removed, since it was listed.
  ListSsts();
  if (!ssts_.contains(number)) return;
  if (is_meta && families_.meta_copies.Restore(info.path, status.ToString())) return;
  DamagedSst& sst = damaged_[number];
  sst.damage = {.family = info.family,
                .first = info.first,
                .last = info.last,
                .what = info.path + ": " + status.ToString(),
                .file = number};
  if (!is_meta)
    sst.blocks = FindBadBlocks(*families_.db.GetEnv(), info.path, sst.damage.Ranges()[0]);
  if (sst.blocks) sst.damage.blocks = sst.blocks->keys;
}

void RocksScrubber::VerifyMeta() {
  ListSsts();
  std::vector<std::uint64_t> numbers;
  for (const auto& [number, info] : ssts_) {
    if (info.family == ColumnFamily::kMeta) numbers.push_back(number);
  }
  for (const std::uint64_t number : numbers) Verify(number);
  sizes_.clear();  // The first step lists them again.
}

Status RocksScrubber::Drop(const Damage& sst) {
  ListSsts();
  const auto found = ssts_.find(sst.file);
  if (found == ssts_.end()) return {};
  const SstInfo info = found->second;
  if (!sst.blocks.empty()) {
    const auto known = damaged_.find(sst.file);
    if (known != damaged_.end() && known->second.damage.blocks == sst.blocks)
      return Salvage(sst.file);
    return {Code::kUnavailable, info.path + " has other bad blocks"};
  }
  if (info.first < sst.first || sst.last < info.last) {
    // The drop would lose more keys than the caller expects. The next step reports the new range.
    damaged_.erase(sst.file);
    Verify(sst.file);
    return Status(Code::kUnavailable, info.path + " has new neighbors");
  }
  RUTILE_RETURN_IF_ERROR(dropper_.Drop(families_.Of(info.family), info.path, info.level));
  ListSsts();
  UpdateCompactionPauses();
  return {};
}

Status RocksScrubber::Salvage(std::uint64_t number) {
  const SstInfo info = ssts_.at(number);
  const DamagedSst tried = damaged_.at(number);
  Status status = RewriteWithout(families_.Of(info.family), info.path, info.level,
                                 tried.blocks.value_or(BadBlocks()));
  ListSsts();
  if (status.code() == Code::kCorruption) {
    damaged_.erase(number);
    Verify(number);
    // Unless more blocks have failed, the rewrite needs a damaged filter or neighbor.
    const auto again = damaged_.find(number);
    if (again != damaged_.end() && again->second.damage.blocks == tried.damage.blocks) {
      again->second.damage.blocks.clear();
    }
    status = Status(Code::kUnavailable, status.ToString());
  }
  UpdateCompactionPauses();
  return status;
}

void RocksScrubber::UpdateCompactionPauses() {
  for (const ColumnFamily family : kAllColumnFamilies) {
    bool pause = false;
    for (const auto& [number, sst] : damaged_) pause = pause || sst.damage.family == family;
    bool& paused = paused_[static_cast<std::size_t>(family)];
    if (pause == paused) continue;
    // If this call fails, compactions keep failing on the damaged SST, and the next step retries
    // it.
    if (families_.db
            .SetOptions(families_.Of(family).handle,
                        {{"disable_auto_compactions", pause ? "true" : "false"}})
            .ok()) {
      paused = pause;
    }
  }
}

Status DropSstsInRange(const RocksColumnFamily& family, const std::string& begin,
                       const std::string& end) {
  rocksdb::DB& db = family.db;
  const rocksdb::Slice lower(begin);
  const rocksdb::Slice upper(end);
  const rocksdb::Status status = rocksdb::DeleteFilesInRange(
      &db, family.handle, &lower, end.empty() ? nullptr : &upper, /*include_end=*/false);
  return FromRocks(status, family.directory);
}

}  // namespace rutile::engine
