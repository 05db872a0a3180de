#include "wal/log_usage.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "wal/recovery/recovery.h"

namespace rutile::wal {

std::uint64_t LogUsage::file_bytes() const {
  std::uint64_t bytes = 0;
  for (const auto& [number, segment] : segments) bytes += segment.file_bytes;
  return bytes;
}

std::uint64_t LogUsage::live_bytes() const {
  std::uint64_t bytes = 0;
  for (const auto& [id, region] : regions) bytes += region.live_bytes;
  return bytes;
}

std::set<RegionId> LogUsage::PinningRegions() const {
  std::set<RegionId> pinning;
  if (segments.empty()) return pinning;
  for (const auto& [id, region] : regions) {
    if (region.segments.contains(segments.begin()->first)) pinning.insert(id);
  }
  return pinning;
}

Result<LogUsage> MeasureLog(FileSystem& files, const std::string& directory,
                            const std::function<Status(const Finding&)>& on_finding) {
  LogUsage usage;
  std::map<RegionId, std::uint64_t> written;
  const LogVisitor visitor{.on_finding = on_finding,
                           .on_batch = [&](const Segment& segment, const ScannedBatch& batch) {
                             SegmentSpace& space = usage.segments[segment.header.segment];
                             space.written_bytes = batch.offset + batch.header.TotalBytes();
                             ++space.batches;
                             for (const Item& item : batch.items) {
                               written[item.region] += item.block_bytes;
                             }
                             return Status();
                           }};
  RUTILE_ASSIGN_OR_RETURN(const Recovered log, ReadLog(files, directory, visitor));
  for (const auto& [number, segment] : log.segments) {
    SegmentSpace& space = usage.segments[number];
    space.path = segment->path;
    space.file_bytes = segment->header.bytes;
    space.live_bytes = log.index.usage().Get(number).live_bytes;
  }
  for (const auto& [id, region] : log.index.regions()) {
    RegionUsage& one = usage.regions[id];
    one.log = log.index.Describe(region);
    one.contradicted = log.contradicted.contains(id);
    one.live_bytes = region.usage.total_live_bytes();
    for (const auto& [number, segment_usage] : region.usage.segments()) one.segments.insert(number);
    one.garbage_bytes = written[id] - std::min(written[id], one.live_bytes);
  }
  // If there are no segments, recovery reports all spare files as leftovers.
  const auto& spares = log.segments.empty() ? log.leftovers : log.spares;
  for (const std::string& name : spares) {
    std::string path = directory;
    path.append("/").append(name);
    RUTILE_ASSIGN_OR_RETURN(const std::unique_ptr<File> file, files.Open(path));
    RUTILE_ASSIGN_OR_RETURN(const std::uint64_t bytes, file->Size());
    ++usage.spare_files;
    usage.spare_bytes += bytes;
  }
  return usage;
}

}  // namespace rutile::wal
