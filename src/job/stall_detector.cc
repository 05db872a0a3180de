#include "job/stall_detector.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

namespace rutile::job {

std::optional<std::string> StallDetector::OnWait(Duration waited,
                                                 const std::optional<client::WatchBatch>& batch) {
  // A batch without a timestamp is either data or proof that a live watch has its whole range.
  if (batch && (batch->resolved_ts == 0 || batch->resolved_ts > resolved_ts_)) {
    has_started_ = true;
    resolved_ts_ = batch->resolved_ts;
    stalled_for_ = {};
    if (std::exchange(warn_after_, kFirstWarningAfter) == kFirstWarningAfter) return std::nullopt;
    return "the watch has resumed";
  }
  if (has_started_) stalled_for_ += waited;
  if (batch) stalled_for_ -= std::min(stalled_for_, batch->transfer_time);
  if (stalled_for_ < warn_after_) return std::nullopt;
  warn_after_ = 2 * stalled_for_;
  return fmt::format(
      "warning: the watch has not advanced for {} s; it is waiting for an unavailable region (see "
      "`rutile status`), a running transaction, or the scan of a large backlog",
      ToMilliseconds(stalled_for_) / 1000);
}

}  // namespace rutile::job
