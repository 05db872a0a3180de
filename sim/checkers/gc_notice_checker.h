#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "base/time.h"
#include "mvcc/types.h"
#include "placement/state.h"

namespace rutile::sim {

// Checks that stores reject old transactions only after clients have had time to learn that they
// will. A region may adopt a safe point only when placement has announced it as the transaction
// safe point for a while (see GcWorker). Not thread-safe.
class GcNoticeChecker {
 public:
  // `notice` is how long nodes wait before they adopt a safe point. They measure it on their own
  // clocks, whose error is less than half of it. If it is zero, nodes do not wait and nothing is
  // checked.
  explicit GcNoticeChecker(Duration notice) : notice_(notice) {}

  // Records the transaction safe point that a placement member announces to clients at `now`. `now`
  // must not decrease between calls.
  void RecordSafePoint(const placement::State& state, Duration now);
  // Returns a description of the violation if no region may have `safe_point` at `now`.
  std::optional<std::string> Check(mvcc::Timestamp safe_point, Duration now) const;

 private:
  const Duration notice_;
  std::map<std::uint64_t, Duration> announced_at_;  // When each safe point was first announced.
};

}  // namespace rutile::sim
