#include "store/replica/parked_requests.h"

#include <utility>

#include "base/diagnostics/probe.h"

namespace rutile::store {

bool ParkedRequests::Admit(const raft::Raft& raft, const Clock& clock,
                           const ReplicaOptions& options) {
  if (!raft.leader().IsZero() || raft.poisoned()) return false;
  if (parked_.size() >= options.max_parked_requests) return false;
  if (empty()) deadline_ = clock.Now() + options.park_time;
  return clock.Now() < deadline_;
}

bool ParkedRequests::TryPark(WriteRequest& request, const raft::Raft& raft, const Clock& clock,
                             const ReplicaOptions& options) {
  if (!Admit(raft, clock, options)) return false;
  RUTILE_SOMETIMES(true, "store: a write waits for a leader to be known");
  parked_.writes.push_back(std::move(request));
  return true;
}

bool ParkedRequests::TryPark(ReadRequest& request, const raft::Raft& raft, const Clock& clock,
                             const ReplicaOptions& options) {
  if (!Admit(raft, clock, options)) return false;
  RUTILE_SOMETIMES(true, "store: a read waits for a leader to be known");
  parked_.reads.push_back(std::move(request));
  return true;
}

std::optional<RequestBatch> ParkedRequests::Release(const raft::Raft& raft, const Clock& clock) {
  if (empty() || (raft.leader().IsZero() && clock.Now() < deadline_)) return std::nullopt;
  RUTILE_SOMETIMES(raft.leader().IsZero(), "store: parked requests time out without a leader");
  return TakeAll();
}

RequestBatch ParkedRequests::TakeAll() { return std::exchange(parked_, {}); }

}  // namespace rutile::store
