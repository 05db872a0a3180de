#include "sim/checkers/oracle_lease.h"

#include <fmt/core.h>

namespace rutile::sim {

std::optional<std::string> OverlappingLease(Term term, const std::vector<LeaseHolder>& holders) {
  for (const LeaseHolder& holder : holders) {
    if (holder.term >= term) continue;
    return fmt::format(
        "Q1: node {} holds a lease of term {} while a leader of term {} has committed",
        holder.node + 1, ToString(holder.term), ToString(term));
  }
  return std::nullopt;
}

}  // namespace rutile::sim
