#pragma once

#include <string_view>

#include "engine/kv_engine.h"
#include "mvcc/types.h"

namespace rutile::mvcc {

// A lock or rollback record gets a LastChangeHint if a reader would have to step over this many
// more of them. Over a shorter run, stepping is no slower than a seek.
inline constexpr int kRecordsBetweenHints = 8;

// Returns whether `write` has a hint that holds in a region whose current epoch is `epoch`.
inline bool HasValidHint(const Write& write, HintEpoch epoch) {
  return write.last_change && !epoch.IsZero() && write.last_change->epoch == epoch;
}

// Follows the hint of `write`, the record under `writes`, but not to below `floor`. Returns false
// without moving if it has no valid hint. The version may be gone, so the cursor can end on a
// record of any kind, or past the key's records.
bool SeekLastChange(engine::Cursor& writes, const Write& write, HintEpoch epoch,
                    Timestamp floor = {});

// Returns whether an encoded write record has a hint of epoch zero, which its region must leave.
bool HasFirstHint(std::string_view record);

}  // namespace rutile::mvcc
