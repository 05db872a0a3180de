#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "base/ids.h"

namespace rutile::sim {

// A leader that would currently serve reads locally, without contacting its followers.
struct LeaseHolder {
  std::size_t node = 0;  // Counted from 0.
  Term term = {};        // The term in which it leads.
};

// Checks the lease invariant (section 6.4.1 of the Raft thesis): once a leader has committed, no
// replica holds a lease from an older term. Such a holder does not know the new entry and would
// serve reads without it, although the write may have been acknowledged.
//
// `holders` are the replicas whose leases are valid by their own clocks at a time when a leader of
// `term` has committed. Returns a description of the violation, if any.
std::optional<std::string> OverlappingLease(Term term, const std::vector<LeaseHolder>& holders);

}  // namespace rutile::sim
