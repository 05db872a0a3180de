#include "store/liveness/election_priority.h"

#include <limits>
#include <utility>

namespace rutile::store {
namespace {

// A log that was slow must be fast for this long before it is trusted again.
constexpr Duration kSlowLogProbation = Seconds(10);

// The priorities of unhealthy disks lie between these two.
constexpr std::int32_t kDamagedPriority = std::numeric_limits<std::int32_t>::min() + 1;
constexpr std::int32_t kSlowLogPriority =
    kDamagedPriority + static_cast<std::int32_t>(DiskCondition::kStalled) + 1;

}  // namespace

bool ElectionPriority::ObserveLogWait(Instant now, Duration wait, Duration limit) {
  if (wait >= limit) log_slow_until_ = now + kSlowLogProbation;
  const bool is_slow = now < log_slow_until_;
  return std::exchange(is_log_slow_, is_slow) != is_slow;
}

bool ElectionPriority::ObserveDisk(DiskCondition condition) {
  return std::exchange(disk_, condition) != condition;
}

bool ElectionPriority::MeansDamaged(std::int32_t priority) { return priority == kDamagedPriority; }

std::string_view ElectionPriority::Ailment(bool is_damaged) const {
  if (is_damaged) return "damaged data";
  if (disk_ == DiskCondition::kStalled) return "stalled disk";
  if (disk_ != DiskCondition::kHealthy) return "full disk";
  return is_log_slow_ ? "slow disk" : "";
}

std::int32_t ElectionPriority::Value(std::int32_t configured, bool is_damaged) const {
  if (is_damaged) return kDamagedPriority;
  if (disk_ != DiskCondition::kHealthy) return kSlowLogPriority - static_cast<std::int32_t>(disk_);
  return is_log_slow_ ? kSlowLogPriority : configured;
}

}  // namespace rutile::store
