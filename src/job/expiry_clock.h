#pragma once

#include <cstdint>
#include <optional>

#include "job/cluster.h"

namespace rutile::job {

// The time by which a cluster expires raw keys. That is the time of its TSO, unless a reset or a
// corrected clock has left the TSO ahead, which the time of the stores' latest heartbeat reveals.
//
// PD's record of that heartbeat is only a lower bound, because after a restart of PD or a store it
// can be minutes old. So for TiKV, this machine's clock decides where between the two the time is.
//
// Not thread-safe.
class ExpiryClock final : public Clock {
 public:
  // A smaller lead than `max_heartbeat_age` goes unnoticed. `cluster` must outlive the object.
  ExpiryClock(Cluster& cluster, Duration max_heartbeat_age)
      : cluster_(cluster), max_heartbeat_age_(max_heartbeat_age) {}

  // Reads the cluster's time, unless that was done within the last second.
  Status Refresh();

  Instant Now() const override { return cluster_.Now(); }
  // REQUIRES: Refresh() has succeeded.
  std::uint64_t WallMillis() const override {
    return read_ms_ + static_cast<std::uint64_t>(ToMilliseconds(Now() - read_at_));
  }

 private:
  Cluster& cluster_;
  const Duration max_heartbeat_age_;
  std::optional<bool> is_tikv_ = {};  // It is asked only if the TSO seems to be ahead.
  std::uint64_t read_ms_ = 0;
  Instant read_at_ = {};
};

}  // namespace rutile::job
