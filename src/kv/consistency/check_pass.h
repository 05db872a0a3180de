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

// What the replicas of a region say of its data, slice by slice, and what follows from it at the
// end. A plain value.
//
// To give a replica its data anew is to destroy what it has. So nobody is told to before all of the
// data were compared, and then only if a single replica differed: of two that have lost something
// in different places, each may have what the other lacks.
class ComparisonPass {
 public:
  struct Answer {
    DataHash found = {};
    bool is_copy = false;  // See SliceReply.
  };
  using Answers = std::map<PeerId, Answer>;
  struct Finding {
    bool differs = false;  // At two moments.
    // At the end of a pass:
    std::optional<PeerId> odd = {};  // The only one that has other data than most.
    bool is_disputed = false;        // There are differences, and nobody knows who is right.
  };

  // Where the next slice begins.
  const DataPosition& next() const { return next_; }
  // Somebody differs, or so it seems: best looked at again at once.
  bool is_suspicious() const { return !suspected_.empty(); }
  // The last pass without a difference began when this was applied; zero: there was none.
  Index agreed() const { return agreed_; }

  // Of that slice, when `at` was applied, by those who have answered.
  Finding Add(const store::Region& region, Index at, const Answers& answers);

 private:
  Finding Advance(const DataPosition& next);

  DataPosition next_;
  std::vector<PeerId> suspected_;  // Who had something else at the last look.
  std::set<PeerId> odd_;           // In this pass.
  bool is_disputed_ = false;       // Likewise.
  bool is_complete_ = true;        // All have always answered.
  Index began_;
  Index agreed_;
};

}  // namespace rutile::kv
