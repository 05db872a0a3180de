#pragma once

#include <memory>
#include <string>
#include <vector>

#include "base/status.h"
#include "engine/kv_engine.h"

namespace rutile::engine {

// A damaged SST on a simulated disk.
struct DamagedSst {
  // Returns the keys whose gets or scans fail.
  UnreadableRange Unreadable(bool for_scans) const;

  ColumnFamily family = ColumnFamily::kDefault;
  // The SST's smallest and largest key. They may belong to different regions.
  std::string first = {};
  std::string last = {};
  // Names the SST in errors.
  std::string what = {};
  // The only key whose data block is damaged. If it is empty, the index or the footer is damaged,
  // and no key of the SST can be read.
  std::string bad_key = {};
  // RocksDB does not delete a level 0 file together with a range that contains it, and opens the
  // file for every iterator of the column family.
  bool is_level0 = false;
  // How many calls of FindDamage() miss the SST after each start, unless a read fails on it.
  int scrub_steps = 0;
};

// The damage on a simulated disk. It outlives the process.
using DamagedSsts = std::vector<DamagedSst>;

// Wraps `engine` so that it behaves as the RocksDB engine does with the SSTs in `damage`. Reads and
// range deletions that reach a damaged block fail. Dropping an SST or its bad block loses those
// keys and brings back a deleted one, and lost ranges are tracked. Not thread-safe.
Result<std::unique_ptr<KvEngine>> WithDamagedSsts(std::unique_ptr<KvEngine> engine,
                                                  std::shared_ptr<DamagedSsts> damage);

}  // namespace rutile::engine
