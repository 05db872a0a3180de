#include "wal/format/read_extent.h"

#include <optional>
#include <string>
#include <utility>

#include "wal/format/entry_block.h"
#include "wal/recovery/finding.h"

namespace rutile::wal {

Result<Entries> ReadExtentEntries(const Segment& segment, RegionId region, const Extent& extent) {
  RUTILE_ASSIGN_OR_RETURN(std::string read,
                          segment.file->ReadAt(extent.offset, extent.block_bytes));
  const Bytes block(std::move(read));
  const Index first(extent.first.value() - extent.skip);
  std::optional<Entries> entries;
  if (VerifyBlock(block.view(), region, first, segment.signature)) {
    entries = DecodeBlock(block, extent.skip, extent.first, extent.term, extent.count);
  }
  if (!entries) {
    return CorruptionAt(
        segment.path, extent.offset,
        "entries of region " + ToString(region) + " from " + ToString(first) + " are corrupt");
  }
  return *std::move(entries);
}

}  // namespace rutile::wal
