#pragma once

#include <cstdint>
#include <memory>

#include "engine/kv_engine.h"
#include "engine/rocks/rocks_read.h"

namespace rocksdb {
class TablePropertiesCollectorFactory;
struct SstFileMetaData;
}  // namespace rocksdb

// Estimates how many bytes a few records can free when values have very different sizes, so that
// the mean says nothing. Each SST of kDefault has a table property with the size of its largest
// value and a sample of its small records; see docs/internals/formats/blobs.md.
namespace rutile::engine {

std::shared_ptr<rocksdb::TablePropertiesCollectorFactory> NewValueSizeCollectorFactory();

// Implements KvEngine::LargestValueBytes().
std::uint64_t LargestValueInSsts(const RocksColumnFamily& family, const Bounds& bounds);

// Estimates the size of the large values that the tombstones and the small values of `sst` hide, by
// looking up its sampled keys. Returns zero for an SST without a sample. Blocking.
std::uint64_t EstimateHiddenBytes(const RocksColumnFamily& family,
                                  const rocksdb::SstFileMetaData& sst);

}  // namespace rutile::engine
