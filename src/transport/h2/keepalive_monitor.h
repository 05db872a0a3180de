#pragma once

#include <cstdint>
#include <optional>

#include "base/time.h"

namespace rutile::transport {

// Decides when a silent connection is pinged and when its peer is considered dead.
//
// A connection that has received nothing for `interval` is pinged once. If still nothing has
// arrived `timeout` later, the peer is dead. Any received data counts as a reply. The monitor has
// no clock or timer: its owner calls Check and schedules the next call as the result says.
//
// Not thread-safe: owned by H2Connection and used on its event loop.
class KeepAliveMonitor {
 public:
  // Idle connections are cheap and a server has many, so their interval is this many times longer.
  static constexpr int kIdleIntervals = 6;

  enum class Action : std::uint8_t { kNone, kSendPing, kClose };
  struct Decision {
    Action action = Action::kNone;
    Duration next_check = {};  // The delay until Check is due again.
  };

  KeepAliveMonitor(Duration interval, Duration timeout) : interval_(interval), timeout_(timeout) {}

  void SetLimits(Duration interval, Duration timeout) {
    interval_ = interval;
    timeout_ = timeout;
  }
  // Extends every timeout, for a peer that has announced that it may be busy for so long.
  void SetGrace(Duration grace) { grace_ = grace; }
  // Extends the timeouts of the next few minutes. Giving up on a node that is copying a large
  // request would only make it copy another.
  void OnLargeRequest(Instant now) { large_request_at_ = now; }
  // Starts measuring silence at `now`. An outstanding ping still needs a reply.
  void Start(Instant now) { last_received_ = now; }
  void OnReceived(Instant now);
  // `is_idle` selects the longer interval.
  Decision Check(Instant now, bool is_idle);

  Instant last_received() const { return last_received_; }
  bool has_timed_out() const { return has_timed_out_; }
  bool is_ping_outstanding() const { return ping_sent_.has_value(); }

 private:
  Duration interval_;
  Duration timeout_;
  Duration grace_ = {};
  std::optional<Instant> large_request_at_;
  bool has_timed_out_ = false;
  Instant last_received_ = {};
  // When the last ping was sent. It is set only while nothing has been received since.
  std::optional<Instant> ping_sent_;
};

}  // namespace rutile::transport
