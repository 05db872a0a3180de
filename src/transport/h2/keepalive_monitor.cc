#include "transport/h2/keepalive_monitor.h"

#include <algorithm>

namespace rutile::transport {

void KeepAliveMonitor::OnReceived(Instant now) {
  last_received_ = now;
  ping_sent_.reset();
}

KeepAliveMonitor::Decision KeepAliveMonitor::Check(Instant now, bool is_idle) {
  if (ping_sent_) {
    const bool timed_out = now - *ping_sent_ >= timeout_;
    return {.action = timed_out ? Action::kClose : Action::kNone, .next_check = timeout_};
  }
  const Duration max_silence = interval_ * (is_idle ? kIdleIntervals : 1);
  if (const Duration silence = now - last_received_; silence < max_silence) {
    // An idle connection is also checked every interval, because it may stop being idle.
    return {.action = Action::kNone, .next_check = std::min(max_silence - silence, interval_)};
  }
  ping_sent_ = now;
  return {.action = Action::kSendPing, .next_check = timeout_};
}

}  // namespace rutile::transport
