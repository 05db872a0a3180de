#include "placement/cluster/region_heartbeats.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace rutile::placement {

std::size_t RegionHeartbeatQueue::RotatingShare(std::size_t replicas) {
  // A rotation normally takes 30 rounds of one second. With many thousands of replicas it takes up
  // to 120, because an idle node would otherwise spend most of its CPU time on reports.
  constexpr std::size_t kTargetRounds = 30, kMinShare = 30, kMaxShare = 200, kMaxRounds = 120;
  return std::max(std::clamp(replicas / kTargetRounds, kMinShare, kMaxShare),
                  replicas / kMaxRounds);
}

std::set<RegionId> RegionHeartbeatQueue::TakeDue(bool is_regular) {
  std::set<RegionId> due = unreported_;
  for (auto next = repeats_left_.begin(); is_regular && next != repeats_left_.end();) {
    due.insert(next->first);
    next = --next->second == 0 ? repeats_left_.erase(next) : std::next(next);
  }
  for (const RegionId region : std::exchange(unreported_, {})) repeats_left_[region] = kRepeats - 1;
  return due;
}

}  // namespace rutile::placement
