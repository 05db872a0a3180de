#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "placement/etcd/etcd_store.h"

namespace rutile::schedule {

// Cluster-wide limits on scheduling that expire by themselves: PD's paused schedulers and its
// configuration items with a TTL. BR and Lightning set them while they load data, and renew them
// until they are done. They never hold up a repair, a drain, a decommission or a scatter.
//
// They are not part of SchedulingRules, because a node of an earlier version could not decode those
// any more. docs/internals/formats/placement.md gives the encoding.
struct TemporaryLimits {
  static constexpr char kKey[] = "/rutile/temporary_limits";

  // The names of the limits, which are PD's. A paused scheduler has the value zero.
  static constexpr std::string_view kLeaderScheduler = "balance-leader-scheduler";
  static constexpr std::string_view kRegionScheduler = "balance-region-scheduler";
  static constexpr std::string_view kLeaderLimit = "leader-schedule-limit";
  static constexpr std::string_view kRegionLimit = "region-schedule-limit";
  static constexpr std::string_view kMergeLimit = "merge-schedule-limit";
  static constexpr std::string_view kMergeSize = "max-merge-region-size";

  struct Limit {
    std::uint64_t value = 0;
    std::uint64_t set_at_ms = 0;  // Both times are in the cluster's wall time.
    std::uint64_t expires_at_ms = 0;

    friend bool operator==(const Limit&, const Limit&) = default;
  };

  std::map<std::string, Limit, std::less<>> by_name = {};

  friend bool operator==(const TemporaryLimits&, const TemporaryLimits&) = default;
};

std::string EncodeTemporaryLimits(const TemporaryLimits& limits);

// Returns the stored limits that have not expired. An etcd client can overwrite the value, so one
// that does not decode counts as no limits.
TemporaryLimits ReadTemporaryLimits(const placement::EtcdStore& etcd, std::uint64_t now_ms);

}  // namespace rutile::schedule
