#pragma once

#include <cstdint>
#include <deque>
#include <optional>

#include "base/ids.h"
#include "base/mutex.h"
#include "base/status.h"
#include "base/task.h"
#include "env/env.h"
#include "placement/group/leadership.h"
#include "placement/group/raft_group.h"
#include "placement/tso/clock_sync.h"
#include "placement/tso/timestamp_oracle.h"

namespace rutile::placement {

using TimestampDone = UniqueFunction<void(Result<Timestamp>)>;

// Serves timestamps on the placement leader, like PD's TSO.
//
// It confirms the leadership for each request, takes the timestamps from a TimestampOracle, and
// replicates the oracle's upper bound ahead of time. A request that reaches the bound, as the first
// of each term does, waits until a higher one is committed.
//
// If commits keep taking longer than the oracle's window, each bound has passed when it arrives.
// Timestamps then stay below the last bound and lag the clock, or none would ever be granted.
//
// Thread-safe. Callbacks run without a lock held, on the caller's thread or a store executor.
class Tso {
 public:
  // `clock` is the cluster clock. The references must outlive the object.
  Tso(RaftGroup& group, const Leadership& leadership, ClockSync& clock_sync, const Clock& clock,
      Executor& executor)
      : group_(group),
        leadership_(leadership),
        clock_sync_(clock_sync),
        clock_(clock),
        executor_(executor) {}

  // Allocates `count` consecutive timestamps, higher than all that were granted before the call,
  // and passes the last to `done`. Fails with kUnavailable if this node is not the leader.
  void GetTimestamps(std::uint32_t count, TimestampDone done);

  // Raises the bound to the present if it is a minute old, so that a restart finds a recent time
  // even if no client asks for timestamps. REQUIRES: the leadership of `term` was confirmed.
  void Checkpoint(Term term);

 private:
  struct Request {
    std::uint32_t count = 0;
    TimestampDone done = {};
  };

  // The latest bound, if its commit has taken longer than the window.
  struct LateBound {
    std::uint64_t bound_ms = 0;
    Instant expires = {};      // By then, the next one should have arrived.
    bool is_repeated = false;  // The one before it was late too.
  };

  void Grant(const Leadership::Confirmation& leader, std::uint32_t count, TimestampDone done);
  std::uint64_t PhysicalNow(const State& state) const;
  // Returns the physical part for a timestamp at `now_ms`.
  std::uint64_t PhysicalToGrant(std::uint64_t now_ms) const REQUIRES(mutex_);
  void RecordCommitTime(std::uint64_t bound_ms, Instant proposed);
  void RecordHistoryStart(Term term, std::uint64_t physical_ms);
  void RaiseBound(Term term, std::uint64_t bound_ms);
  void OnBoundRaised(Term term, std::uint64_t bound_ms, bool ok);

  RaftGroup& group_;
  const Leadership& leadership_;
  ClockSync& clock_sync_;
  const Clock& clock_;
  Executor& executor_;

  Mutex mutex_;
  TimestampOracle oracle_ GUARDED_BY(mutex_);
  std::optional<LateBound> late_ GUARDED_BY(mutex_);
  // The requests that wait for a higher bound. While there are any, a proposal is in flight.
  std::deque<Request> waiting_ GUARDED_BY(mutex_);
};

}  // namespace rutile::placement
