#pragma once

#include "engine/rocks/rocks_read.h"

namespace rutile::engine {

// RocksDB slows down all writers when a column family has too many unflushed memtables, level 0
// files or bytes to compact. These functions let background work give way before that happens.
// They are thread-safe.

// Implements KvEngine::IsCompactionBehind().
bool IsRocksCompactionBehind(const RocksColumnFamilies& families);

// Waits while one more flush could slow down writers. Each flush adds a level 0 file, however
// small. The wait ends after two seconds, because compactions may be unable to run.
void WaitForRoomToFlush(const RocksColumnFamilies& families);

}  // namespace rutile::engine
