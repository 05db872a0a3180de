#pragma once

#include <map>

#include "base/ids.h"
#include "mvcc/types.h"
#include "store/store.h"

namespace rutile::kv {

// Proposes commands with a fresh TSO timestamp (store::Command::timestamp).
//
// Thread-safe.
class TimestampedWrites {
 public:
  // Returns, for each region with a write in progress, a timestamp below all of those writes. A
  // write that begins after the call gets a timestamp above all that the TSO had issued before it.
  std::map<RegionId, mvcc::Timestamp> Bounds() const;
};

}  // namespace rutile::kv
