#pragma once

#include <algorithm>
#include <utility>

#include "base/time.h"

namespace rutile::transport {

// Measures how long one direction of a connection spends in the middle of messages. That is nearly
// all the time on a saturated link, and none while the peer is idle or computes a response. Time
// counts only when further bytes follow, so a transfer that has stopped earns nothing.
//
// Not thread-safe: owned by H2Connection and used on its event loop.
class TransferMeter {
 public:
  static constexpr Duration kMinReport = Milliseconds(100);
  static constexpr Duration kMaxGap = Seconds(5);

  // Records that bytes of a message have passed, and whether more of it must follow. Returns the
  // transfer time to report now, which is zero or at least kMinReport.
  Duration OnBytes(Instant now, bool is_incomplete) {
    const Instant last = std::exchange(last_, now);
    if (!std::exchange(is_active_, is_incomplete)) return {};
    if (unreported_ == Duration()) began_ = last;
    unreported_ += std::min(now - last, kMaxGap);
    if (unreported_ < kMinReport) return {};
    const Duration time = std::exchange(unreported_, {});
    // Brief transfers on a mostly idle link delay nothing.
    return now - began_ <= 4 * time ? time : Duration();
  }
  // Returns whether the last bytes left a message incomplete.
  bool is_active() const { return is_active_; }
  // Records that the rest of the message may never follow.
  void Interrupt() { is_active_ = false; }

 private:
  bool is_active_ = false;
  Instant last_ = {};
  Instant began_ = {};  // When the unreported time began.
  Duration unreported_ = {};
};

}  // namespace rutile::transport
