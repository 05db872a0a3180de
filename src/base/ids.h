#pragma once

#include <compare>
#include <string>

#include "base/strong_id.h"

namespace rutile {

using ClusterId = StrongId<struct ClusterIdTag>;
using StoreId = StrongId<struct StoreIdTag>;    // Identifies the data directory of one node.
using RegionId = StrongId<struct RegionIdTag>;  // Identifies a Raft group.
using PeerId = StrongId<struct PeerIdTag>;      // Identifies a group member; never reused.

using Term = StrongId<struct TermTag>;
using Index = StrongId<struct IndexTag>;

// Identifies a log entry. Two entries with the same LogId are the same entry (Raft 5.3). Ids are
// ordered by (term, index), which is how elections compare logs (Raft 5.4.1).
struct LogId {
  Term term = {};
  Index index = {};

  friend constexpr auto operator<=>(const LogId&, const LogId&) = default;
};

inline std::string ToString(const LogId& id) {
  return ToString(id.index) + "@" + ToString(id.term);
}

}  // namespace rutile
