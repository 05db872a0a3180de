#pragma once

#include <functional>
#include <memory>

#include "base/diagnostics/log.h"
#include "base/status.h"
#include "engine/kv_engine.h"
#include "env/env.h"
#include "store/region_access.h"
#include "store/store_deps.h"

namespace rutile::store {
class Store;
}

namespace rutile::node {

// The last resort for an engine whose metadata cannot be read: a damaged MANIFEST, or a meta SST
// without an intact copy. The node then does not know which replicas its data belong to.
//
// The engine's files are moved to kv/damaged and the node continues with an empty engine. It keeps
// its Raft log and its votes, and gets every replica back as a snapshot. The file ENGINE_RESET
// records the progress, so a restart at any point continues.

struct OpenedEngine {
  std::unique_ptr<engine::KvEngine> engine = {};
  store::EngineHistory history = store::EngineHistory::kComplete;
};

// Opens the engine with `open`. If the engine's metadata is corrupt, this resets the engine when
// `has_peers` is set, and fails otherwise. Blocks.
Result<OpenedEngine> OpenOrResetEngine(
    FileSystem& files, const std::function<Result<std::unique_ptr<engine::KvEngine>>()>& open,
    bool has_peers, Logger& logger);

// Deletes the files in kv/damaged and ends the reset once `store` has rebuilt or removed every
// replica. It polls on `executor`. The other arguments must outlive that executor's tasks.
void FinishEngineResetLater(const store::Store& store, FileSystem& files, Executor& executor,
                            Logger& logger);

}  // namespace rutile::node
