#include "transport/h2/keepalive_monitor.h"

#include <algorithm>

namespace rutile::transport {
namespace {

constexpr Duration kLargeRequestGrace = Seconds(30);
// The largest request crosses a link of 10 Mbit/s and is served within this time.
constexpr Duration kMaxLargeRequestTime = Seconds(180);

}  // namespace

void KeepAliveMonitor::OnReceived(Instant now) {
  last_received_ = now;
  ping_sent_.reset();
}

KeepAliveMonitor::Decision KeepAliveMonitor::Check(Instant now, bool is_idle) {
  if (ping_sent_) {
    const bool may_be_copying =
        large_request_at_ && *ping_sent_ - *large_request_at_ < kMaxLargeRequestTime;
    const Duration grace = may_be_copying ? std::max(grace_, kLargeRequestGrace) : grace_;
    const Duration left = *ping_sent_ + timeout_ + grace - now;
    has_timed_out_ = left <= Duration();
    return {.action = has_timed_out_ ? Action::kClose : Action::kNone,
            .next_check = std::min(left, interval_)};
  }
  const Duration max_silence = interval_ * (is_idle ? kIdleIntervals : 1);
  if (const Duration silence = now - last_received_; silence < max_silence) {
    // An idle connection is also checked every interval, because it may stop being idle.
    return {.action = Action::kNone, .next_check = std::min(max_silence - silence, interval_)};
  }
  ping_sent_ = now;
  return {.action = Action::kSendPing, .next_check = std::min(timeout_, interval_)};
}

}  // namespace rutile::transport
