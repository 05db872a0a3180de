#pragma once

#include <memory>

#include "base/status.h"
#include "engine/kv_engine.h"

namespace rutile::engine {

// Wraps `engine` so that it keeps track of lost ranges.
//
// Dropping a damaged SST removes its values and its deletions, so the engine would return stale or
// incomplete data anywhere in the SST's key range. The wrapper therefore records that range in the
// meta column family before the SST is dropped, and fails every read that reaches it. Discard()
// makes the keys that it deletes readable again. This lets the regions that shared an SST be
// rebuilt one at a time.
//
// The wrapper also implements DeleteRanges() with this mechanism. A large range is recorded as lost
// in the batch that deletes it, and is then discarded. The record has a description that marks it
// as a deletion, so that this function finishes the work after a crash. Ingest() likewise makes the
// range of large SSTs unreadable for older snapshots, so that `engine` need not hide them.
//
// Fails if the ranges that were recorded earlier cannot be read.
Result<std::unique_ptr<KvEngine>> TrackLostRanges(std::unique_ptr<KvEngine> engine);

}  // namespace rutile::engine
