#include "wal/wal.h"

#include <utility>

#include "wal/recovery/recovery.h"
#include "wal/wal_impl.h"

namespace rutile::wal {
namespace {

Status CheckOptions(const Options& options) {
  if (options.segment_bytes < 2 * kPageBytes || options.segment_bytes % kPageBytes != 0 ||
      options.max_segments < 2 || options.spare_segments < 0 || options.max_record_bytes == 0 ||
      options.max_record_bytes > (std::size_t{1} << 30)) {
    return Status(Code::kInvalidArgument,
                  "log options: segment_bytes must be a multiple of 4096 and at least 8192, "
                  "max_segments at least 2, max_record_bytes from 1 to 1 GiB");
  }
  return Status();
}

// Recovery rewrites the newest segment, which needs free space on a copy-on-write file system. If
// there is none, this deletes the spare files and tries again.
Result<Recovered> RecoverOrFreeSpares(FileSystem& files, const Options& options) {
  Result<Recovered> recovered = Recover(files, options);
  if (!IsRetryableError(recovered.status())) return recovered;
  const Result<std::vector<std::string>> names = files.List(options.directory);
  if (!names.ok()) return recovered;
  for (const std::string& name : names.value()) {
    if (!ParseFileNumber(name, kSpareSuffix) && !ParseFileNumber(name, kNewSuffix)) continue;
    RUTILE_RETURN_IF_ERROR(files.Remove(options.directory + "/" + name));
  }
  return Recover(files, options);
}

}  // namespace

Result<Wal::Opened> Wal::Open(FileSystem& files, const Options& options) {
  RUTILE_RETURN_IF_ERROR(CheckOptions(options));
  RUTILE_RETURN_IF_ERROR(files.CreateDirectories(options.directory));
  RUTILE_ASSIGN_OR_RETURN(Recovered recovered, RecoverOrFreeSpares(files, options));
  Opened opened;
  opened.dropped_tail_bytes = recovered.end.dropped_bytes;
  const std::vector<std::string> leftovers = std::move(recovered.leftovers);
  const std::vector<std::string> spares = std::move(recovered.spares);
  auto wal = std::make_unique<WalImpl>(files, options, std::move(recovered));
  RUTILE_RETURN_IF_ERROR(wal->Start(leftovers, spares));
  opened.regions = wal->DescribeRegions();
  opened.wal = std::move(wal);
  return opened;
}

WalImpl::WalImpl(FileSystem& files, const Options& options, Recovered recovered)
    : files_(files),
      options_(options),
      segment_files_(files, options),
      index_(std::move(recovered.index)),
      segments_(std::move(recovered.segments)) {
  if (segments_.empty()) return;
  active_ = segments_.rbegin()->second;
  end_ = synced_to_ = data_end_ = recovered.end.end;
  next_sequence_ = recovered.end.next_sequence;
  first_live_ = recovered.end.first_live;
  // Do not append to a segment with an older format version, because an older build would accept
  // its header and then find data that it cannot read.
  can_reuse_newest_ = recovered.end.batches == 0 && recovered.end.dropped_bytes == 0 &&
                      active_->header.version == kFormatVersion;
  stats_.segments = segments_.size();
}

Status WalImpl::Start(const std::vector<std::string>& leftovers,
                      const std::vector<std::string>& spares) {
  const bool is_new_log = active_ == nullptr;
  // The previous process may have died after renaming files, including the newest segment, without
  // syncing the directory.
  RUTILE_RETURN_IF_ERROR(segment_files_.SyncDirectory());
  is_name_durable_ = true;
  for (const std::string& name : spares) RUTILE_RETURN_IF_ERROR(segment_files_.Adopt(name));
  for (const std::string& name : leftovers) {
    const std::string path = segment_files_.Path(name);
    const std::optional<std::uint64_t> number = ParseFileNumber(name, kLogSuffix);
    if (!number) {
      RUTILE_RETURN_IF_ERROR(files_.Remove(path));
      continue;
    }
    RUTILE_ASSIGN_OR_RETURN(const std::unique_ptr<File> file, files_.Open(path));
    RUTILE_ASSIGN_OR_RETURN(const std::uint64_t bytes, file->Size());
    RUTILE_RETURN_IF_ERROR(segment_files_.Retire(*number, bytes));
  }
  if (!leftovers.empty()) RUTILE_RETURN_IF_ERROR(segment_files_.SyncDirectory());
  if (is_new_log || !can_reuse_newest_) {
    Status rotated = Rotate(0);
    // The first attempt may have released the preallocated files, which frees space for a second
    // one.
    if (IsRetryableError(rotated)) rotated = Rotate(0);
    RUTILE_RETURN_IF_ERROR(rotated);
  }
  watermark_ = end_;
  return SyncSegmentName();
}

std::map<RegionId, RegionLog> WalImpl::DescribeRegions() const {
  MutexLock lock(mutex_);
  std::map<RegionId, RegionLog> regions;
  for (const auto& [id, region] : index_.regions()) {
    RegionLog& log = regions.emplace(id, index_.Describe(region)).first->second;
    if (!log.lost) continue;
    const Extent& extent = region.Find(log.lost->first.index)->second;
    log.lost->path = segments_.at(extent.segment)->path;
    log.lost->offset = extent.offset;
  }
  return regions;
}

Stats WalImpl::stats() const {
  MutexLock lock(mutex_);
  Stats stats = stats_;
  for (const auto& [number, segment] : segments_) stats.segment_bytes += segment->header.bytes;
  stats.index_bytes = index_.usage().total_references() * kIndexBytesPerExtent;
  return stats;
}

}  // namespace rutile::wal
