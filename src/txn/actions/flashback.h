#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "base/status.h"
#include "mvcc/reader.h"
#include "txn/actions/outcome.h"

namespace rutile::txn {

// Restores keys to the state that they had at an earlier timestamp.
struct FlashbackRequest {
  std::vector<std::string> keys = {};
  Timestamp version = {};   // The timestamp to restore.
  Timestamp start_ts = {};  // The flashback is a transaction with its own timestamps.
  Timestamp commit_ts = {};
  // A soft limit on the size of the changes. At least one key is always processed.
  std::size_t max_bytes = 0;
};

struct FlashbackOutcome {
  Outcome outcome = {};
  std::size_t done = 0;  // The number of keys processed, from the front.
};

// Writes the state that each key had at `version`, a value or a delete, as a new version at
// `commit_ts`. The versions in between are kept and stay readable at their timestamps. Keys that
// already have a version at `commit_ts` are skipped, so the call is idempotent.
//
// REQUIRES: none of the keys is locked. The general contract of Prewrite() applies.
Result<FlashbackOutcome> Flashback(mvcc::Reader& reader, const FlashbackRequest& request);

// Rolls back every lock on `keys`, whichever transaction holds it.
Result<Outcome> RollBackLocks(mvcc::Reader& reader, const std::vector<std::string>& keys);

}  // namespace rutile::txn
