#pragma once

#include <memory>
#include <optional>

#include "base/time.h"
#include "env/env.h"
#include "raft/raft.h"
#include "store/options.h"
#include "store/replica/replica_requests.h"

namespace rutile::store {

// Holds client requests while a region has no known leader.
//
// A client that gets NotLeader without a hint has nowhere to go and retries with a growing backoff.
// It is served sooner if its request waits here for the election. All parked requests share one
// deadline, which the first of them sets.
//
// Not thread-safe: owned by Replica and used on its executor.
class ParkedRequests {
 public:
  // Moves from `request` and returns true if it may wait: no leader is known, the replica is not
  // poisoned, and neither ReplicaOptions::max_parked_requests nor the deadline is reached.
  bool TryPark(WriteRequest& request, const raft::Raft& raft, const Clock& clock,
               const ReplicaOptions& options);
  bool TryPark(ReadRequest& request, const raft::Raft& raft, const Clock& clock,
               const ReplicaOptions& options);

  // Returns the parked requests, if there are any, once a leader is known or the deadline has
  // passed.
  std::optional<RequestBatch> Release(const raft::Raft& raft, const Clock& clock);
  RequestBatch TakeAll();

  bool empty() const { return parked_ == nullptr; }

 private:
  struct Parked {
    RequestBatch requests = {};
    Instant deadline = {};
  };

  // Returns whether a request may wait. If so, the caller must add it to `parked_`.
  bool Admit(const raft::Raft& raft, const Clock& clock, const ReplicaOptions& options);

  std::unique_ptr<Parked> parked_;  // Null while no request waits, which keeps idle replicas small.
};

}  // namespace rutile::store
