#pragma once

#include <cstdint>
#include <optional>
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
//
// A single node also gets a lead after a long downtime, during which its cluster time stood still.
// That lead is steady, so that timestamps stay with the wall clock.
struct TimestampLead {
  // The lead is stored among the settings, which only administrators can change.
  static constexpr std::string_view kSettingName = "timestamp-lead";
  // The steady lead has its own setting, because it holds back GC even after another lead has
  // replaced it.
  static constexpr std::string_view kDowntimeSettingName = "downtime-lead";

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
  bool is_steady = false;         // The lead does not shrink.

  friend bool operator==(const TimestampLead&, const TimestampLead&) = default;
};

// docs/internals/formats/placement.md gives the encoding.
std::string EncodeTimestampLead(const TimestampLead& lead);
// Returns the lead that applies, which is the later of the two settings.
TimestampLead ReadTimestampLead(const Settings& settings);
// Returns the lead that the latest long downtime began, if there was one.
std::optional<TimestampLead> ReadDowntimeLead(const Settings& settings);

// Returns how far GC may go if it is asked to reach the timestamp `target`.
//
// GC workers subtract a life time from the TSO. The downtime must not count toward it, because it
// rests on one clock. So a target from before the end of the downtime is moved back by the lead.
std::uint64_t GcTargetWithoutDowntime(const Settings& settings, std::uint64_t target);

}  // namespace rutile::placement
