#pragma once

#include <cstdint>
#include <optional>
#include <utility>

#include "base/mutex.h"
#include "base/time.h"

namespace rutile {

// Limits the number of log lines per second, so that clients cannot flood the log. Thread-safe.
class LogRateLimiter {
 public:
  explicit LogRateLimiter(std::uint64_t max_lines_per_second)
      : max_lines_per_second_(max_lines_per_second) {}

  // Returns nullopt if the line must be suppressed. Otherwise returns the number of lines that were
  // suppressed since the last admitted one.
  std::optional<std::uint64_t> Admit(Instant now) {
    MutexLock lock(mutex_);
    if (now >= next_second_) {
      next_second_ = now + Seconds(1);
      lines_ = 0;
    }
    if (++lines_ <= max_lines_per_second_) return std::exchange(suppressed_, 0);
    ++suppressed_;
    return std::nullopt;
  }

 private:
  const std::uint64_t max_lines_per_second_;
  Mutex mutex_;
  Instant next_second_ GUARDED_BY(mutex_) = {};  // The end of the current one-second window.
  std::uint64_t lines_ GUARDED_BY(mutex_) = 0;   // The lines offered in the current window.
  std::uint64_t suppressed_ GUARDED_BY(mutex_) = 0;
};

}  // namespace rutile
