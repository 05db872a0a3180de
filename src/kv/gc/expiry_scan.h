#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "base/status.h"
#include "codec/api_version.h"
#include "engine/kv_engine.h"
#include "kv/gc/expiry_index.h"
#include "store/apply/command.h"
#include "store/region/region.h"

namespace rutile::kv {

// The parameters of one batch of a scan for expired raw keys.
struct ExpiryScan {
  codec::ApiVersion api = codec::ApiVersion::kV1;
  std::string from = {};  // The engine key at which to continue.
  std::size_t max_deletions = 0;
  // In API V1, raw keys lie between the long values of transactions. With this, a run of such
  // values makes the scan skip all keys that have the same first eight bytes, so that it does not
  // read a whole SQL database.
  bool skips_txn_values = false;
};

struct ExpiryBatch {
  std::vector<store::Mutation> deletions = {};
  std::size_t records = 0;  // This and `bytes` count what was scanned.
  std::size_t bytes = 0;
  std::string next = {};  // The engine key at which to continue. It is empty at the end.
};

// Returns the mutations that delete the keys that had expired at `findings->cutoff`, and adds the
// other keys to `*findings`.
Result<ExpiryBatch> FindExpiredKeys(const engine::Snapshot& snapshot, const store::Region& region,
                                    const ExpiryScan& scan, ExpiryIndex::Findings* findings);

}  // namespace rutile::kv
