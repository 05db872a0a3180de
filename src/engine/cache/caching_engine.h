#pragma once

#include <memory>

#include "engine/backing_engine.h"
#include "engine/kv_engine.h"

namespace rutile::engine {

// Puts two layers of memory in front of `backing`. Neither changes what readers see, or what is
// stored after a flush.
//
//   - ResidentRecords holds locks and applied positions, and is written back before each flush.
//     While a call that may flush is in progress, writes go through to `backing` completely.
//   - ReadCache holds rows, pages of consecutive records, and ranges that scans can skip.
//
// A batch thus changes several structures, but must become visible at once. So writers work in
// rounds. Readers get the state from before the current round, and never wait for a write.
std::unique_ptr<KvEngine> WithCaches(std::unique_ptr<BackingEngine> backing);

}  // namespace rutile::engine
