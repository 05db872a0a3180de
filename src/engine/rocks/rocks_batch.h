#pragma once

#include "base/status.h"
#include "engine/kv_engine.h"
#include "engine/rocks/rocks_read.h"

namespace rocksdb {
class WriteBatch;
}

namespace rutile::engine {

// Appends the changes of `batch` to `converted`, with the same overall effect. A DeleteRange is
// expanded by reading the database, so no other thread may write to that range concurrently.
Status ConvertBatch(const WriteBatch& batch, const RocksColumnFamilies& families,
                    rocksdb::WriteBatch* converted);

}  // namespace rutile::engine
