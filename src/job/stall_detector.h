#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/time.h"
#include "client/watch.h"

namespace rutile::job {

// Notices when a watch stops advancing, which its output cannot tell from keys that do not change.
// Only the time spent waiting for batches counts, so a slow reader causes no warning.
//
// Not thread-safe.
class StallDetector {
 public:
  // Records a wait that has ended with `batch`, or without one. Returns a line for the user when a
  // stall begins, each time that its length has doubled, and when it ends.
  std::optional<std::string> OnWait(Duration waited,
                                    const std::optional<client::WatchBatch>& batch);

 private:
  static constexpr Duration kFirstWarningAfter = Seconds(10);

  bool has_started_ = false;  // A batch has arrived. Until then, the client's timeout applies.
  std::uint64_t resolved_ts_ = 0;
  Duration stalled_for_ = {};
  Duration warn_after_ = kFirstWarningAfter;
};

}  // namespace rutile::job
