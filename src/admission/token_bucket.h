#pragma once

#include <algorithm>
#include <cstdint>

#include "base/time.h"

namespace rutile::admission {

// A token bucket that can go into debt, so that work may be larger than the bucket, or be charged
// after it has run. It starts full. Not thread-safe.
class TokenBucket {
 public:
  // The bucket holds the tokens of `burst` at the current rate.
  explicit TokenBucket(Duration burst) : burst_seconds_(ToSeconds(burst)) {}

  // Adds the tokens that have accrued since the last call, and sets the rate per second from `now`.
  void Refill(Instant now, double rate) {
    const double capacity = rate * burst_seconds_;
    const double accrued = rate_ == 0 ? capacity : rate_ * ToSeconds(now - refilled_at_);
    balance_ = std::min(capacity, balance_ + accrued);
    refilled_at_ = now;
    rate_ = rate;
  }
  void Take(double tokens) { balance_ -= tokens; }

  bool has_tokens() const { return balance_ > 0; }
  double rate() const { return rate_; }
  // Returns how long it takes until the debt is paid and `tokens` more have accrued.
  Duration TimeFor(double tokens) const {
    constexpr double kMaxSeconds = 3600;
    const double seconds = rate_ > 0 ? (tokens - balance_) / rate_ : kMaxSeconds;
    return Milliseconds(static_cast<std::int64_t>(1000 * std::clamp(seconds, 0.0, kMaxSeconds)));
  }

 private:
  double burst_seconds_;
  double rate_ = 0;  // It is zero only before the first Refill().
  double balance_ = 0;
  Instant refilled_at_ = {};
};

}  // namespace rutile::admission
