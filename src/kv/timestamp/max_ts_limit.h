#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "base/mutex.h"
#include "base/status.h"
#include "base/task.h"
#include "base/time.h"
#include "env/env.h"
#include "kv/timestamp/max_timestamp_sync.h"
#include "mvcc/types.h"

namespace rutile::kv {

// Decides whether a timestamp that a client has sent is close enough to the timestamp oracle.
//
// A store commits above max_ts, the highest timestamp it has read at. One request far in the future
// would make it commit everybody's transactions there, where no reader sees them.
//
// The limit is the newest timestamp that this store has received from the oracle, plus the allowed
// drift. It never decreases. A timestamp above it is not necessarily wrong, because the store may
// have been idle or the oracle may have jumped. So the request waits for a fresh timestamp, and is
// rejected only if it is still too high. While the oracle is unreachable, the limit advances with
// the monotonic clock. The wall clock is never used.
//
// Thread-safe.
class MaxTsLimit {
 public:
  struct Options {
    Duration max_drift = Seconds(60);
    // The number of requests that may wait for the oracle.
    std::size_t max_waiters = 10'000;
  };
  using Done = UniqueFunction<void(Status)>;

  // The clock and the executor outlive the object. Neither the executor nor `source` calls back
  // after it is destroyed. Without a source, every timestamp is allowed.
  MaxTsLimit(const Clock& clock, Executor& executor, TimestampSource source, Options options);

  // Returns whether `timestamp` is known to be within the limit; if not, call Verify(). It does not
  // block. When timestamps get close to the limit, it refreshes the limit in the background.
  bool Allows(mvcc::Timestamp timestamp);

  // Compares `timestamp` with a fresh one from the oracle. `done` runs once, on the executor or
  // before the call returns. kInvalidArgument: the timestamp is too far ahead. kUnavailable: that
  // cannot be decided now, and the client should retry.
  void Verify(mvcc::Timestamp timestamp, Done done);

  // Like Allows(), for the read index request of a follower, which cannot wait. The follower has
  // checked the timestamp unless it runs an older version, so an estimate of the oracle suffices.
  bool AllowsFromFollower(mvcc::Timestamp timestamp);

  // Returns the source, wrapped so that every timestamp it delivers also raises the limit.
  TimestampSource ObservedSource();

 private:
  struct Waiter {
    mvcc::Timestamp timestamp = {};
    Done done = {};
    // Only a request to the oracle that was sent after the waiter arrived can reject it.
    bool precedes_refresh = false;
  };

  void Observe(mvcc::Timestamp fresh);
  // Returns what the limit would be if the oracle had advanced with the clock since its last
  // response.
  std::uint64_t EstimateLimit() const REQUIRES(mutex_);
  void RaiseLimit(std::uint64_t limit) REQUIRES(mutex_);
  // Asks the oracle, unless a request is already in flight.
  void StartRefresh();
  void OnRefreshed(const Result<mvcc::Timestamp>& fresh);
  Status Rejection(mvcc::Timestamp timestamp, const Result<mvcc::Timestamp>& fresh) const;

  const Clock& clock_;
  Executor& executor_;
  const TimestampSource source_;
  const Options options_;
  const std::uint64_t drift_;  // The allowed drift, as a difference of timestamps.

  std::atomic<std::uint64_t> limit_;  // It is written only under the mutex.

  Mutex mutex_;
  // The newest timestamp from the oracle, or zero, and when it arrived.
  mvcc::Timestamp observed_ GUARDED_BY(mutex_) = {};
  Instant observed_at_ GUARDED_BY(mutex_) = {};
  bool is_refreshing_ GUARDED_BY(mutex_) = false;
  std::vector<Waiter> waiters_ GUARDED_BY(mutex_);
};

}  // namespace rutile::kv
