#include "store/replica/parked_requests.h"

#include <utility>

#include "base/diagnostics/probe.h"

namespace rutile::store {

bool ParkedRequests::Admit(const raft::Raft& raft, const Clock& clock,
                           const ReplicaOptions& options) {
  if (!raft.leader().IsZero() || raft.poisoned()) return false;
  if (!empty()) {
    return parked_->requests.size() < options.max_parked_requests &&
           clock.Now() < parked_->deadline;
  }
  if (options.max_parked_requests == 0 || options.park_time <= Duration::zero()) return false;
  parked_ = std::make_unique<Parked>(Parked{.deadline = clock.Now() + options.park_time});
  return true;
}

bool ParkedRequests::TryPark(WriteRequest& request, const raft::Raft& raft, const Clock& clock,
                             const ReplicaOptions& options) {
  if (!Admit(raft, clock, options)) return false;
  RUTILE_SOMETIMES(true, "store: a write waits for a leader to be known");
  parked_->requests.writes.push_back(std::move(request));
  return true;
}

bool ParkedRequests::TryPark(ReadRequest& request, const raft::Raft& raft, const Clock& clock,
                             const ReplicaOptions& options) {
  if (!Admit(raft, clock, options)) return false;
  RUTILE_SOMETIMES(true, "store: a read waits for a leader to be known");
  parked_->requests.reads.push_back(std::move(request));
  return true;
}

std::optional<RequestBatch> ParkedRequests::Release(const raft::Raft& raft, const Clock& clock) {
  if (empty() || (raft.leader().IsZero() && clock.Now() < parked_->deadline)) return std::nullopt;
  RUTILE_SOMETIMES(raft.leader().IsZero(), "store: parked requests time out without a leader");
  return TakeAll();
}

RequestBatch ParkedRequests::TakeAll() {
  const std::unique_ptr<Parked> taken = std::move(parked_);
  return taken ? std::move(taken->requests) : RequestBatch();
}

}  // namespace rutile::store
