#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>

#include "base/ids.h"
#include "base/status.h"
#include "env/env.h"
#include "wal/recovery/segment_scan.h"
#include "wal/wal.h"

namespace rutile::wal {

// The space that one region uses in a WAL. Byte counts cover payload blocks only.
struct RegionUsage {
  RegionLog log = {};
  // True if the region's records contradict each other, in which case `log` is unreliable.
  bool contradicted = false;
  std::uint64_t live_bytes = 0;
  // The size of truncated, compacted or rewritten entries in segments that are not yet purged.
  std::uint64_t garbage_bytes = 0;
  std::set<std::uint64_t> segments = {};  // The segments that hold live data of the region.
};

// The space usage of one segment file.
struct SegmentSpace {
  std::string path = {};
  std::uint64_t file_bytes = 0;
  std::uint64_t written_bytes = 0;  // The offset at which the log ends in this segment.
  std::uint64_t live_bytes = 0;
  std::uint64_t batches = 0;
};

// The space usage of one WAL stream.
struct LogUsage {
  std::map<RegionId, RegionUsage> regions = {};
  std::map<std::uint64_t, SegmentSpace> segments = {};
  std::uint64_t spare_files = 0;
  std::uint64_t spare_bytes = 0;

  std::uint64_t file_bytes() const;  // Spare files are not counted.
  std::uint64_t live_bytes() const;
  // Returns the regions that have live data in the oldest segment.
  std::set<RegionId> PinningRegions() const;
};

// Measures the space usage of a log without modifying it. The log must not be written concurrently.
// See LogVisitor for `on_finding`.
Result<LogUsage> MeasureLog(FileSystem& files, const std::string& directory,
                            const std::function<Status(const Finding&)>& on_finding);

}  // namespace rutile::wal
