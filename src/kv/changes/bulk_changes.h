#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "base/key_range.h"
#include "kv/changes/history_metadata.h"

// Maintains HistoryMetadata::bulk_changes. Replicas must get equal results, so the constants are
// part of the state machine and cannot change without a new cluster version.
namespace rutile::kv {

inline constexpr std::size_t kMaxBulkChanges = 64;
// An import that follows another within this time extends it.
inline constexpr std::uint64_t kMaxImportPauseMs = 10'000;

// Adds `change` to `list`, and combines the oldest elements if there are too many. Afterward, one
// element covers the keys and timestamps of `change`. Adding it again has no effect.
void AddBulkChange(BulkChange change, std::vector<BulkChange>* list);

// Returns the parts of the elements of `list` that lie in `range`.
std::vector<BulkChange> BulkChangesIn(const std::vector<BulkChange>& list, const KeyRange& range);

}  // namespace rutile::kv
