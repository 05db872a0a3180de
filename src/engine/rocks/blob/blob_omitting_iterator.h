#pragma once

#include <memory>

#include "engine/kv_engine.h"
#include "engine/rocks/rocks_read.h"

namespace rutile::engine {

// Implements Bounds::omits_blobs. An iterator of RocksDB 7.8 reads every blob that it passes, so
// this one lists the keys of the blobs first, and opens an iterator for each gap between them.
std::unique_ptr<Iterator> NewBlobOmittingIterator(const RocksColumnFamily& family,
                                                  const rocksdb::Snapshot* snapshot, Bounds bounds);

}  // namespace rutile::engine
