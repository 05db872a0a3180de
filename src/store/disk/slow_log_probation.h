#pragma once

#include <algorithm>
#include <optional>

#include "base/time.h"

namespace rutile::store {

// Decides how long a store whose log was slow gets no leaders from the balancer.
//
// A single delay is forgiven soon. If it recurs, the log must stay fast for twice the time between
// the delays, so a disk that is slow at intervals stays on probation throughout.
//
// Not thread-safe.
class SlowLogProbation {
 public:
  static constexpr Duration kMinProbation = Seconds(10);
  // Delays that are further apart than this count as unrelated.
  static constexpr Duration kMaxInterval = Seconds(300);

  void OnSlowLog(Instant now) {
    const bool recurs = last_slow_ && now - *last_slow_ <= kMaxInterval;
    const Duration interval = recurs ? now - *last_slow_ : Duration();
    until_ = std::max(until_, now + std::max(kMinProbation, 2 * interval));
    last_slow_ = now;
  }
  bool IsActive(Instant now) const { return now < until_; }

 private:
  std::optional<Instant> last_slow_;
  Instant until_ = {};
};

}  // namespace rutile::store
