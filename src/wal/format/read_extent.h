#pragma once

#include "base/log_slice.h"
#include "base/status.h"
#include "wal/format/segment_files.h"
#include "wal/region_index.h"

namespace rutile::wal {

// Reads the entries of `extent` from its segment and verifies their checksum. A kCorruption error
// includes the file and offset.
Result<Entries> ReadExtentEntries(const Segment& segment, RegionId region, const Extent& extent);

}  // namespace rutile::wal
