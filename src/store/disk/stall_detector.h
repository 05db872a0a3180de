#pragma once

#include <functional>
#include <string>
#include <vector>

#include "base/time.h"
#include "env/env.h"

namespace rutile::store {

// Detects that the Raft log, or an executor that uses the disk, has stopped making progress.
//
// Each check posts an empty task to every watched executor and looks at whether the previous one
// has run. Time is counted in checks and not read from a clock, so a process that was paused as a
// whole does not mistake the pause for a stall.
//
// Not thread-safe: all calls come from one executor, which must not be a watched one.
class StallDetector {
 public:
  // How often the owner must call Check().
  static constexpr Duration kCheckInterval = Milliseconds(500);
  // A stall is over when nothing has been blocked for this long.
  static constexpr Duration kRecoveryTime = Seconds(10);

  // `log_wait` returns how long the oldest write to the log has been waiting.
  void WatchLog(std::function<Duration()> log_wait, Duration limit);
  // `activity` names the executor's work in messages, as in "applying entries".
  void WatchExecutor(std::string activity, Executor& executor, Duration limit);

  void Check();
  // Ends a stall whose cause is known to be gone, without waiting for kRecoveryTime.
  void Reset();

  bool is_stalled() const { return !activity_.empty(); }
  // The activity that blocked first. It is empty unless is_stalled().
  const std::string& activity() const { return activity_; }
  // The time since the stall was detected.
  Duration stalled_for() const { return stalled_for_; }

 private:
  struct Watched {
    std::string activity = {};
    Duration limit = {};
    // Returns whether the work that was pending at the last check is still pending, given how long
    // it has been seen to be.
    std::function<bool(Duration blocked_for)> is_still_blocked = {};
    Duration blocked_for = {};
  };

  std::vector<Watched> watched_;
  std::string activity_;
  Duration stalled_for_ = {};
  Duration unblocked_for_ = {};  // The time since any activity was last over its limit.
};

}  // namespace rutile::store
