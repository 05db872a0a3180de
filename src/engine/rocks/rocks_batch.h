#pragma once

#include "base/status.h"
#include "engine/backing_engine.h"
#include "engine/rocks/rocks_read.h"

namespace rocksdb {
class WriteBatch;
}

namespace rutile::engine {

// Appends `changes` to `converted`, with the same overall effect. A DeleteRange is
// expanded by reading the database, so no other thread may write to that range concurrently.
Status ConvertBatch(Changes changes, const RocksColumnFamilies& families,
                    rocksdb::WriteBatch* converted);

}  // namespace rutile::engine
