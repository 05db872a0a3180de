#pragma once

#include <cstdint>
#include <optional>

#include "base/ids.h"

namespace rutile::placement {

// A TSO timestamp in PD's format: 46 bits of milliseconds since the Unix epoch and an 18-bit
// logical counter.
struct Timestamp {
  std::uint64_t physical_ms = 0;
  std::uint64_t logical = 0;

  static constexpr unsigned kLogicalBits = 18;
  static constexpr std::uint64_t kMaxLogical = (std::uint64_t{1} << kLogicalBits) - 1;
  std::uint64_t Compose() const { return (physical_ms << kLogicalBits) | logical; }

  friend auto operator<=>(const Timestamp&, const Timestamp&) = default;
};

// Allocates strictly increasing timestamps, across leader changes and restarts.
//
// Timestamps are granted only below an upper bound that has been replicated, and the next leader
// starts at that bound. The oracle does no I/O: its owner supplies the time and replicates the
// bounds. The owner may call Grant() only while it holds the leader lease, or for requests that
// arrived before a quorum confirmed its leadership.
//
// Not thread-safe.
class TimestampOracle {
 public:
  // How far a new bound is ahead of the clock. A larger window means fewer writes, but a larger
  // jump after a change of leader.
  static constexpr std::uint64_t kWindowMs = 3000;
  // The room below a bound for timestamps that cannot follow the clock. It holds 26 million.
  static constexpr std::uint64_t kSpareMs = 100;

  // Starts the leadership of `term`. `replicated_bound_ms` must be the highest bound of all earlier
  // terms. Nothing is granted until a bound of this term is replicated.
  void BeginTerm(Term term, std::uint64_t replicated_bound_ms);
  // Returns a new bound to replicate if there is none yet or less than half of the window is left.
  // It then returns nullopt until OnBoundCommitted() or OnBoundFailed() is called.
  std::optional<std::uint64_t> RequestBound(std::uint64_t wall_ms);
  void OnBoundCommitted(Term term, std::uint64_t bound_ms);
  void OnBoundFailed(Term term);

  // Allocates `count` consecutive timestamps with the same physical part and returns the last.
  // Returns nullopt if `term` is not current or the bound is reached; in the latter case, retry
  // after OnBoundCommitted(). REQUIRES: 1 <= count <= Timestamp::kMaxLogical.
  std::optional<Timestamp> Grant(Term term, std::uint32_t count, std::uint64_t wall_ms);

  Term term() const { return term_; }

 private:
  Term term_ = {};
  Timestamp last_ = {};  // All future timestamps are higher than this.
  // The exclusive limit for the physical part. It is zero until this term has replicated a bound.
  std::uint64_t bound_ms_ = 0;
  bool is_bound_pending_ = false;
};

}  // namespace rutile::placement
