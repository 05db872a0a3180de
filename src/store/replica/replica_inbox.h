#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "base/ids.h"
#include "base/small_mutex.h"
#include "raft/types.h"
#include "store/admin/split.h"
#include "store/replica/replica_requests.h"

namespace rutile::store {

// Collects the input that other threads send to a replica: client requests, completed log writes
// and the progress of apply.
//
// Input of one kind is coalesced. A producer learns whether its input is the first since the last
// Take, and only then schedules a task. That task takes everything that has accumulated, so a busy
// replica pays for one task per batch.
//
// Thread-safe. No callback runs under the lock.
class ReplicaInbox {
 public:
  // --- Client requests.

  enum class Pushed : std::uint8_t {
    kFirst,   // The caller must schedule a task that takes the requests.
    kJoined,  // Such a task is already scheduled.
    kClosed,  // The caller must fail the request.
  };
  // Moves from `request` unless the result is kClosed.
  Pushed Push(WriteRequest& request);
  Pushed Push(ReadRequest& request);
  std::vector<WriteRequest> TakeWrites();
  std::vector<ReadRequest> TakeReads();
  // Rejects all later requests and returns the queued ones.
  RequestBatch Close();

  // --- Log writes. Each OnLogWriteSubmitted() is followed by one of the two completions.

  void OnLogWriteSubmitted();
  // Returns true if the caller must schedule a task that calls TakeDurable().
  bool OnLogWriteDurable(const raft::Mark& mark);
  // Completes a write that only compacted the log, which is not reported to the Raft core. Returns
  // true if it was the last write that DrainLogWrites() was waiting for.
  bool OnCompactionDurable();
  // Returns the newest durable write token. REQUIRES: OnLogWriteDurable() has returned true since
  // the last call.
  raft::Mark TakeDurable();
  // Returns whether no log write is in flight, and starts waiting for that.
  bool DrainLogWrites();

  // --- Appends that another thread encodes and sends.

  void OnAppendOffloaded() { ++offloaded_appends_; }
  void OnOffloadedAppendSent() { --offloaded_appends_; }
  bool HasOffloadedAppends() const { return offloaded_appends_ > 0; }

  // --- Apply.

  // Returns true if the caller must schedule a task that calls TakeApplied().
  bool OnApplied(Index index);
  // Returns the newest applied index. REQUIRES: OnApplied() has returned true since the last call.
  Index TakeApplied();
  // Queues a descriptor change. It needs no task of its own, because OnApplied() or the end of
  // apply follows.
  void OnRegionUpdate(RegionUpdate update);
  RegionUpdate TakeRegionUpdate();
  bool HasRegionUpdate() const;

 private:
  template <class Request>
  Pushed PushTo(std::vector<Request>& queue, Request& request) REQUIRES(mutex_);

  std::atomic<std::uint32_t> offloaded_appends_ = 0;
  mutable SmallMutex mutex_;
  bool is_closed_ GUARDED_BY(mutex_) = false;
  bool is_draining_ GUARDED_BY(mutex_) = false;  // Set by DrainLogWrites().
  // Both queues are empty once `is_closed_` is set.
  std::vector<WriteRequest> writes_ GUARDED_BY(mutex_);
  std::vector<ReadRequest> reads_ GUARDED_BY(mutex_);
  std::size_t log_writes_in_flight_ GUARDED_BY(mutex_) = 0;
  // Each of these two is set exactly while a task that takes it is scheduled.
  std::optional<raft::Mark> durable_ GUARDED_BY(mutex_);
  std::optional<Index> applied_ GUARDED_BY(mutex_);
  RegionUpdate region_update_ GUARDED_BY(mutex_);
};

}  // namespace rutile::store
