#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "base/status.h"
#include "engine/kv_engine.h"
#include "mvcc/types.h"
#include "store/apply/command.h"

namespace rutile::kv {

// The parameters of one batch of a GC scan of raw history.
struct HistoryGcScan {
  engine::Bounds within = {};  // Engine keys. See RawHistoryBounds().
  mvcc::Timestamp safe_point = {};
  std::size_t max_scanned = 0;
  // The batch also ends when its deletions have reached this size.
  std::size_t max_command_bytes = 0;
};

struct HistoryGcBatch {
  std::vector<store::Mutation> deletions = {};
  std::size_t scanned = 0;
  std::string next = {};  // The engine key at which to continue. It is empty at the end.
};

// Returns the mutations that delete the history records at or below the safe point.
Result<HistoryGcBatch> FindObsoleteHistory(const engine::Snapshot& snapshot,
                                           const HistoryGcScan& scan);

}  // namespace rutile::kv
