#pragma once

#include <cstdint>

#include "base/ids.h"
#include "base/status.h"
#include "base/task.h"
#include "base/time.h"
#include "engine/kv_engine.h"
#include "env/env.h"

namespace rutile::store {

// The environment of a BlockingStep.
struct StepContext {
  engine::KvEngine& engine;
  FileSystem& files;
  RegionId region = {};
  LogId id = {};  // The entry or the snapshot that is being applied.
  // A step adds the number of write CF records that it has written or deleted. GC skips regions in
  // which none have changed.
  std::uint64_t records_changed = 0;
};

// The result of one call of a BlockingStep.
struct StepProgress {
  static StepProgress Done() { return {.is_done = true}; }
  // The step is called again after `delay`. Steps of other regions run in between.
  static StepProgress Again(Duration delay = {}) { return {.is_done = false, .delay = delay}; }

  bool is_done = true;
  Duration delay = {};
};

// The part of applying an entry or a snapshot that takes too long for an apply executor, such as
// deleting a range or ingesting SSTs. It runs on an executor that may block, while only its own
// region's apply pauses. Steps of different regions may run concurrently.
//
// When a step begins, all earlier entries of the region are in the engine, though not necessarily
// durable. Nothing else is applied to the region until the step is done. Readers are not blocked.
//
// The applied position advances only afterward, so the step runs again after a crash or a shutdown,
// and on a replica that is created from a snapshot that was taken in the meantime. A step must
// therefore be idempotent, or store the position `id` atomically with its effect. In the second
// case, its entry must have no other changes, and it must flush the engine before it ingests the
// position.
//
// kCorruption is treated as damage to this replica. Any other error stops the node.
using BlockingStep = UniqueFunction<Result<StepProgress>(StepContext& context)>;

}  // namespace rutile::store
