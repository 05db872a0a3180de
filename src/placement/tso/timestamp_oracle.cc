#include "placement/tso/timestamp_oracle.h"

#include <algorithm>

#include "base/check.h"
#include "base/diagnostics/probe.h"

namespace rutile::placement {

void TimestampOracle::BeginTerm(Term term, std::uint64_t replicated_bound_ms) {
  RUTILE_CHECK(term > term_, "the TSO's term must increase");
  term_ = term;
  // All timestamps that earlier leaders have granted are below the bound.
  last_ = std::max(last_, Timestamp{replicated_bound_ms, 0});
  bound_ms_ = 0;
  is_bound_pending_ = false;
}

std::optional<std::uint64_t> TimestampOracle::RequestBound(std::uint64_t wall_ms) {
  if (term_ == Term() || is_bound_pending_) return std::nullopt;
  RUTILE_SOMETIMES(wall_ms + kWindowMs < last_.physical_ms, "placement: the clock is far behind");
  // The window counts from the clock, or each election would put timestamps a window further ahead.
  if (std::max(wall_ms + kWindowMs / 2, last_.physical_ms + kSpareMs / 2) < bound_ms_) {
    return std::nullopt;
  }
  is_bound_pending_ = true;
  return std::max(wall_ms + kWindowMs, last_.physical_ms + kSpareMs);
}

void TimestampOracle::OnBoundCommitted(Term term, std::uint64_t bound_ms) {
  if (term != term_) return;
  is_bound_pending_ = false;
  bound_ms_ = std::max(bound_ms_, bound_ms);
}

void TimestampOracle::OnBoundFailed(Term term) {
  if (term == term_) is_bound_pending_ = false;
}

std::optional<Timestamp> TimestampOracle::Grant(Term term, std::uint32_t count,
                                                std::uint64_t wall_ms) {
  RUTILE_CHECK(count >= 1 && count <= Timestamp::kMaxLogical);
  if (term != term_) return std::nullopt;
  Timestamp next = last_;
  // If the clock stands still or goes back, only the logical counter advances.
  if (wall_ms > next.physical_ms) next = {wall_ms, 0};
  if (next.logical + count > Timestamp::kMaxLogical) next = {next.physical_ms + 1, 0};
  next.logical += count;
  if (next.physical_ms >= bound_ms_) return std::nullopt;
  last_ = next;
  return next;
}

}  // namespace rutile::placement
