#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "codec/clock_errors.h"
#include "job/cluster.h"

// Tells whether a wall-clock time that a user has given can stand for a timestamp.
namespace rutile::backup {

// Returns the cluster's record, with the offset of this machine's clock as of the last
// GetTimestamp(). It has no periods if the cluster keeps none.
Result<codec::ClockErrors> FetchClockErrors(job::Cluster& cluster);

// A reason to distrust a wall-clock time.
struct TimeDoubt {
  std::string text = {};    // It names the interval.
  bool is_serious = false;  // The time is known to be off by more than a few seconds.
};

std::optional<TimeDoubt> FindTimeDoubt(const codec::ClockErrors& errors, std::uint64_t wall_ms);

}  // namespace rutile::backup
