#pragma once

#include <memory>
#include <vector>

#include "base/mutex.h"
#include "base/time.h"
#include "env/env.h"

namespace rutile::placement {

// Somebody who follows values: told when there may be something new, and looks by itself.
class ValueWatcher {
 public:
  virtual ~ValueWatcher() = default;
  // Also now and then when nothing has changed. Must not block.
  virtual void OnValues() = 0;
  // The group has had no leader for a while, or this member has lost it: nothing new will be seen
  // here, though it may be elsewhere.
  virtual void OnLeaderLost() = 0;
};

// Wakes watchers on an executor, once for all changes since the last time.
//
// Safe from any thread.
class ValueWatchers {
 public:
  explicit ValueWatchers(Executor& executor) : executor_(executor) {}

  // `watcher` is told for as long as it lives.
  void Add(std::weak_ptr<ValueWatcher> watcher);
  void Wake();

  // Wakes the watchers, and reports the loss of the leader to them after each kLeaderlessTimeout
  // without one. The owner calls it periodically, always on the same executor.
  void Tick(Instant now, bool has_leader);

  // This is longer than an election takes.
  static constexpr Duration kLeaderlessTimeout = Seconds(5);

 private:
  void TellLeaderLost();
  // Those that live.
  std::vector<std::shared_ptr<ValueWatcher>> Living();

  Executor& executor_;
  // When Tick() last saw a leader or reported its loss. It is zero before the first call.
  Instant leaderless_since_ = {};
  Mutex mutex_;
  bool waking_ GUARDED_BY(mutex_) = false;
  std::vector<std::weak_ptr<ValueWatcher>> watchers_ GUARDED_BY(mutex_);
};

}  // namespace rutile::placement
