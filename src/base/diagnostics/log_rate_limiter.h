#pragma once

#include <cstdint>
#include <optional>
#include <utility>

#include "base/mutex.h"
#include "base/time.h"

namespace rutile {

// Keeps what clients can cause from flooding a log. Safe from any thread.
class LineLimit {
 public:
  explicit LineLimit(std::uint64_t lines_a_second) : most_(lines_a_second) {}

  // Nothing: the line is to be left out. Else how many were, since the last one that was not.
  std::optional<std::uint64_t> Admit(Instant now) {
    MutexLock lock(mutex_);
    if (now >= next_second_) {
      next_second_ = now + Seconds(1);
      lines_ = 0;
    }
    if (++lines_ <= most_) return std::exchange(left_out_, 0);
    ++left_out_;
    return std::nullopt;
  }

 private:
  const std::uint64_t most_;
  Mutex mutex_;
  Instant next_second_ GUARDED_BY(mutex_) = {};
  std::uint64_t lines_ GUARDED_BY(mutex_) = 0;
  std::uint64_t left_out_ GUARDED_BY(mutex_) = 0;
};

}  // namespace rutile
