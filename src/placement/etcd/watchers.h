#pragma once

#include <memory>
#include <vector>

#include "base/mutex.h"
#include "base/time.h"
#include "env/env.h"

namespace rutile::placement {

// A consumer of etcd events, such as a watch stream. It is only notified that something may have
// changed, and reads the store itself.
class EtcdWatcher {
 public:
  virtual ~EtcdWatcher() = default;
  // Called after a change, and also periodically without one. It must not block.
  virtual void OnChange() = 0;
  // Called when this member has not known a leader for a while. It will see no new events, although
  // other members may.
  virtual void OnLeaderLost() = 0;
};

// Notifies watchers on an executor. Changes that occur before the notification runs are coalesced.
//
// Thread-safe.
class EtcdWatchers {
 public:
  explicit EtcdWatchers(Executor& executor) : executor_(executor) {}

  // Registers `watcher` until it is destroyed.
  void Add(std::weak_ptr<EtcdWatcher> watcher);
  void Wake();

  // Wakes the watchers, and reports the loss of the leader to them after each kLeaderlessTimeout
  // without one. The owner calls it periodically, always on the same executor.
  void Tick(Instant now, bool has_leader);

  // This is longer than an election takes.
  static constexpr Duration kLeaderlessTimeout = Seconds(5);

 private:
  void NotifyLeaderLost();
  // Returns the watchers that still exist, and drops the others.
  std::vector<std::shared_ptr<EtcdWatcher>> LiveWatchers();

  Executor& executor_;
  // When Tick() last saw a leader or reported its loss. It is zero before the first call.
  Instant leaderless_since_ = {};
  Mutex mutex_;
  bool is_wake_pending_ GUARDED_BY(mutex_) = false;
  std::vector<std::weak_ptr<EtcdWatcher>> watchers_ GUARDED_BY(mutex_);
};

}  // namespace rutile::placement
