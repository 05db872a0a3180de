#pragma once

#include <cstddef>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "base/ids.h"
#include "kv/consistency/shared_data.h"
#include "store/region/region.h"

namespace rutile::kv {

// Tracks the consistency check of one region: it compares the replicas' hashes slice by slice, and
// decides at the end of each pass which replica, if any, is wrong.
//
// Rebuilding a replica destroys its data. So a replica is named only after all data has been
// compared, and only if no other replica differed: if two replicas have lost different records,
// each may have what the other lacks.
//
// It is a plain value and not thread-safe.
class ConsistencyCheckPass {
 public:
  struct Reply {
    DataHash found = {};
    bool is_copy = false;  // See SliceReply.
  };
  using Replies = std::map<PeerId, Reply>;
  struct Finding {
    bool differs = false;  // The same replicas differed in two consecutive checks of the slice.
    // The pass stays at this slice, because the voters that have not replied could form a majority.
    bool awaits_voters = false;
    // The next two are set only at the end of a pass.
    std::optional<PeerId> divergent = {};  // The only replica that differs from the majority.
    bool is_disputed = false;              // Replicas differ, and it is unclear which are right.
  };

  // Returns the position at which the next slice starts.
  const DataPosition& next() const { return next_; }
  // Returns whether an unconfirmed mismatch exists, so that the slice should be rechecked soon.
  bool is_suspicious() const { return !suspected_.empty(); }
  // Returns the applied index at the start of the last pass without a mismatch, or zero if there
  // was none.
  Index agreed() const { return agreed_; }

  // Records the hashes of the slice at next(), computed at applied index `at` by the replicas that
  // replied.
  Finding Add(const store::Region& region, Index at, const Replies& replies);

 private:
  Finding Advance(const DataPosition& next);

  DataPosition next_;
  std::vector<PeerId> suspected_;  // The replicas that differed in the last check.
  std::set<PeerId> divergent_;     // The replicas confirmed to differ in this pass.
  bool is_disputed_ = false;       // A mismatch in this pass had no majority.
  bool is_complete_ = true;        // Every replica has replied for every slice of this pass.
  Index began_;                    // The applied index at the start of this pass.
  Index agreed_;
};

}  // namespace rutile::kv
