#pragma once

#include "base/status.h"
#include "kv/region_metadata.h"
#include "mvcc/types.h"
#include "store/region_access.h"

namespace rutile::kv {

// A region's safe point is the timestamp up to which GC may have removed old versions from it. It
// is replicated with the region's data and raised before anything is removed, so a snapshot that
// lacks a version also shows the safe point that covers it. A transaction that started below the
// safe point may see incomplete data, and must not take locks.

// These return the region's metadata, or only its safe point, as of the view's snapshot. A safe
// point of zero means that GC has never removed anything. A malformed record yields kCorruption.
Result<RegionMetadata> ReadRegionMetadata(const store::ReadView& view);
Result<mvcc::Timestamp> SafePointOf(const store::ReadView& view);

}  // namespace rutile::kv
