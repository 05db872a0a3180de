#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "base/status.h"
#include "env/env.h"
#include "wal/format/segment_files.h"
#include "wal/recovery/segment_scan.h"
#include "wal/region_index.h"
#include "wal/wal.h"

namespace rutile::wal {

// The result of reading a WAL directory.
struct Recovered {
  LogIndex index = {};
  std::map<std::uint64_t, std::shared_ptr<Segment>> segments = {};  // Keyed by segment number.
  SegmentScanResult end = {};               // Where the log ends in the newest segment.
  std::vector<std::string> spares = {};     // The names of reusable spare files.
  std::vector<std::string> leftovers = {};  // The names of files with no live data.
  // Regions whose records contradict each other. `index` is unreliable for them.
  std::set<RegionId> contradicted = {};
  std::string newest_image = {};  // The contents of the newest segment file.
};

// Reads and verifies the whole log in `directory` without modifying it. The caller must hold the
// data directory's lock to prevent concurrent changes. Node startup and the `rutile wal` tools both
// use this function and differ only in their visitors. If the visitor accepts damage, segments that
// cannot be opened are left out of the result. Otherwise the segment numbers are contiguous.
Result<Recovered> ReadLog(FileSystem& files, const std::string& directory,
                          const LogVisitor& visitor);

// Reads the log in `options.directory` for a starting node. Damage of unknown extent is an error.
// Damage to known entries is recorded in the index. The only write is to rewrite and sync the
// newest segment, because its data may have been only in the page cache when the previous process
// died.
Result<Recovered> Recover(FileSystem& files, const Options& options);

}  // namespace rutile::wal
