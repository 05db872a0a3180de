#pragma once

#include <string>

#include "base/status.h"
#include "engine/kv_engine.h"

namespace rutile::engine {

// Returns whether KvEngine::DeleteRanges() would treat `change` specially if it were large. That
// requires the deletion of a bounded range outside the meta column family.
bool MayBeLarge(const WriteBatch::Change& change);

// Returns whether the range deletions of `batch` cover too much data for KvEngine::Write(). This
// reads about a thousand keys at most. A batch that also puts keys outside the meta column family
// never counts as large, because its changes could not be reordered. Under CachedReadsOnly, it also
// returns true if writing the batch would have to wait for the disk.
Result<bool> HasLargeDeletions(const KvEngine& engine, const WriteBatch& batch);

// Deletes the keys in [begin, end) with many small writes, so that other writers never wait long.
// Readers see the range shrink, and a crash may leave it partly deleted. Blocking.
Status DeleteEachKey(KvEngine& engine, ColumnFamily family, const std::string& begin,
                     const std::string& end);

}  // namespace rutile::engine
