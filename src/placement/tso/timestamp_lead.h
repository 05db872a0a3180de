#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "placement/settings.h"

namespace rutile::placement {

// Says how far the physical part of timestamps is ahead of the cluster time after ResetTimestamp(),
// or after the cluster time has stepped back.
//
// A reset must not move the cluster time, because raw keys and service safe points would expire
// early. Timestamps must not stand still until the cluster time has caught up either, because locks
// would not expire meanwhile. So they jump, and then advance 5% more slowly than the cluster time
// until the two meet. The default value has no lead.
struct TimestampLead {
  // The lead is stored among the settings, which only administrators can change.
  static constexpr std::string_view kSettingName = "timestamp-lead";

  // Returns the physical part for a timestamp that is granted at the cluster time `cluster_ms`. It
  // is at least `physical_ms`, even if the clock has gone back.
  std::uint64_t ToPhysical(std::uint64_t cluster_ms) const;
  // The inverse of ToPhysical(). It never exceeds `ms`.
  std::uint64_t ToClusterTime(std::uint64_t ms) const;
  // Converts the TSO's replicated bound to the one that it would have without the lead.
  std::uint64_t BoundInClusterTime(std::uint64_t bound_ms) const;

  // Returns the lead that applies at `cluster_ms`, given the TSO's replicated bound. It differs
  // from this one if the cluster time has stepped: timestamps then continue from the bound, instead
  // of standing still after a step back, or carrying the lead along on a step forward.
  TimestampLead Rebased(std::uint64_t bound_ms, std::uint64_t cluster_ms) const;

  std::uint64_t reset_at_ms = 0;  // The cluster time of the reset.
  std::uint64_t physical_ms = 0;  // The physical part to which timestamps jumped then.

  friend bool operator==(const TimestampLead&, const TimestampLead&) = default;
};

// docs/internals/formats/placement.md gives the encoding.
std::string EncodeTimestampLead(const TimestampLead& lead);
TimestampLead ReadTimestampLead(const Settings& settings);

}  // namespace rutile::placement
