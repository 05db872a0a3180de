#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "engine/kv_engine.h"
#include "engine/rocks/blob/blob_catalog.h"
#include "engine/rocks/rocks_read.h"

namespace rutile::engine {

// Tracks the keys whose values are damaged in blob files.
//
// A blob file holds the values of many regions in the order of their arrival, and the SSTs that
// refer to it hold many more. Damage is therefore charged only to the keys of the bad records. It
// ends when such a key is deleted or overwritten, and the file stays until the GC reaches it.
//
// Not thread-safe: owned by RocksScrubber.
class DamagedBlobs {
 public:
  // Verifies the blob file `number` of `layout`, unless it has known damage. Blocking.
  void Verify(const RocksColumnFamily& family, const BlobLayout& layout, std::uint64_t number);

  // Returns the damage that still affects the newest value of a key. Blocking.
  std::vector<Damage> Current(const RocksColumnFamily& family);

 private:
  struct Record {
    std::uint64_t file = 0;
    std::uint64_t offset = 0;  // See BlobIndex.
    std::string what = {};
  };

  std::map<std::string, Record> by_key_;
};

}  // namespace rutile::engine
