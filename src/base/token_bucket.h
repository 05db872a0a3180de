#pragma once

#include <algorithm>
#include <cmath>
#include <utility>

#include "base/time.h"

namespace rutile {

// A token bucket that can go into debt, so that work may be larger than the bucket, or be charged
// after it has run. Idle time earns at most the bucket's capacity. Not thread-safe.
class TokenBucket {
 public:
  // The bucket holds the tokens of `burst` at the current rate, and starts full.
  explicit TokenBucket(Duration burst) : burst_seconds_(ToSeconds(burst)) {}
  // This bucket starts with `initial` tokens, and holds that many more.
  TokenBucket(Duration burst, double initial)
      : burst_seconds_(ToSeconds(burst)), extra_(initial), balance_(initial), awaits_fill_(false) {}

  // Adds the tokens that have accrued since the last call, and sets the rate per second from `now`.
  void Refill(Instant now, double rate) {
    const double capacity = extra_ + rate * burst_seconds_;
    const double accrued =
        std::exchange(awaits_fill_, false) ? capacity : rate_ * ToSeconds(now - refilled_at_);
    balance_ = std::min(capacity, balance_ + accrued);
    refilled_at_ = now;
    rate_ = rate;
  }
  void Take(double tokens) { balance_ -= tokens; }

  double balance() const { return balance_; }  // It is negative during a debt.
  bool has_tokens() const { return balance_ > 0; }
  double rate() const { return rate_; }
  // Returns how long it takes until the debt is paid and `tokens` more have accrued, but at most an
  // hour.
  Duration TimeFor(double tokens) const {
    constexpr double kMaxSeconds = 3600;
    const double seconds = rate_ > 0 ? (tokens - balance_) / rate_ : kMaxSeconds;
    return Microseconds(std::llround(1e6 * std::clamp(seconds, 0.0, kMaxSeconds)));
  }

 private:
  double burst_seconds_;
  double extra_ = 0;
  double rate_ = 0;
  double balance_ = 0;
  bool awaits_fill_ = true;  // The capacity is not known before the first Refill().
  Instant refilled_at_ = {};
};

}  // namespace rutile
