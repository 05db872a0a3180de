#pragma once

#include <algorithm>
#include <cstdint>

#include "base/random.h"
#include "base/time.h"

namespace rutile {

// The delays between the attempts of one operation. They start at `min` and double up to `max`.
// Not thread-safe.
class Backoff {
 public:
  Backoff(Duration min, Duration max) : min_(min), max_(max) {}

  Duration Next() { return last_ = std::min(std::max(2 * last_, min_), max_); }
  // Returns between half and all of Next(), so that callers that failed together do not retry
  // together.
  Duration Next(Random& random) { return WithJitter(Next(), random); }
  // Starts again at `min`, as after a success.
  void Reset() { last_ = {}; }
  // Returns the last delay without its jitter, or zero if there has been none.
  Duration last() const { return last_; }

  static Duration WithJitter(Duration delay, Random& random) {
    const auto half = static_cast<std::uint64_t>(delay.count()) / 2;
    return Duration(half + random.Below(half + 1));
  }

 private:
  Duration min_;
  Duration max_;
  Duration last_ = {};
};

}  // namespace rutile
