#include "store/replica/replica_inbox.h"

#include <utility>

namespace rutile::store {

template <class Request>
ReplicaInbox::Pushed ReplicaInbox::PushTo(std::vector<Request>& queue, Request& request) {
  if (is_closed_) return Pushed::kClosed;
  const bool is_first = queue.empty();
  queue.push_back(std::move(request));
  return is_first ? Pushed::kFirst : Pushed::kJoined;
}

ReplicaInbox::Pushed ReplicaInbox::Push(WriteRequest& request) {
  SmallMutexLock lock(mutex_);
  return PushTo(writes_, request);
}

ReplicaInbox::Pushed ReplicaInbox::Push(ReadRequest& request) {
  SmallMutexLock lock(mutex_);
  return PushTo(reads_, request);
}

std::vector<WriteRequest> ReplicaInbox::TakeWrites() {
  SmallMutexLock lock(mutex_);
  return std::exchange(writes_, {});
}

std::vector<ReadRequest> ReplicaInbox::TakeReads() {
  SmallMutexLock lock(mutex_);
  return std::exchange(reads_, {});
}

RequestBatch ReplicaInbox::Close() {
  SmallMutexLock lock(mutex_);
  is_closed_ = true;
  return {.writes = std::exchange(writes_, {}), .reads = std::exchange(reads_, {})};
}

void ReplicaInbox::OnLogWriteSubmitted() {
  SmallMutexLock lock(mutex_);
  ++log_writes_in_flight_;
}

bool ReplicaInbox::OnLogWriteDurable(const raft::Mark& mark) {
  SmallMutexLock lock(mutex_);
  --log_writes_in_flight_;
  // Writes become durable in order, so the newest write token covers all earlier ones.
  return !std::exchange(durable_, mark).has_value();
}

bool ReplicaInbox::OnCompactionDurable() {
  SmallMutexLock lock(mutex_);
  return --log_writes_in_flight_ == 0 && is_draining_;
}

raft::Mark ReplicaInbox::TakeDurable() {
  SmallMutexLock lock(mutex_);
  return *std::exchange(durable_, std::nullopt);
}

bool ReplicaInbox::DrainLogWrites() {
  SmallMutexLock lock(mutex_);
  is_draining_ = true;
  return log_writes_in_flight_ == 0;
}

bool ReplicaInbox::OnApplied(Index index) {
  SmallMutexLock lock(mutex_);
  return !std::exchange(applied_, index).has_value();
}

Index ReplicaInbox::TakeApplied() {
  SmallMutexLock lock(mutex_);
  return *std::exchange(applied_, std::nullopt);
}

void ReplicaInbox::OnRegionUpdate(RegionUpdate update) {
  SmallMutexLock lock(mutex_);
  region_update_.Append(std::move(update));
}

RegionUpdate ReplicaInbox::TakeRegionUpdate() {
  SmallMutexLock lock(mutex_);
  return std::exchange(region_update_, {});
}

bool ReplicaInbox::HasRegionUpdate() const {
  SmallMutexLock lock(mutex_);
  return !region_update_.empty();
}

}  // namespace rutile::store
