#pragma once

#include <string>

#include "base/status.h"
#include "engine/kv_engine.h"

namespace rutile::engine {

// Deletes [begin, end) in batches of bounded size. WriteBatch::DeleteRange needs memory for every
// key in the range, so this deletes most of a large range right away, in separate writes. It adds
// the deletion of the remaining keys to `final_batch`, which the caller must write.
//
// The deletion is not atomic: readers see the range shrink gradually, and a crash may leave it
// partly deleted. The caller must repeat the whole deletion after a crash, as replaying the Raft
// log does.
Status DeleteRange(KvEngine& engine, ColumnFamily family, const std::string& begin,
                   const std::string& end, WriteBatch* final_batch);

}  // namespace rutile::engine
