#include "store/replica/published_state.h"

#include <utility>

namespace rutile::store {

PublishedState::PublishedState(const raft::Raft& raft, std::shared_ptr<const Region> region)
    : committed_(raft.tail().committed().value()),
      impaired_(raft.hard_state().impaired_until.has_value()),
      read_delegate_(LeaseState{.region = std::move(region), .self = raft.id()}) {}

void PublishedState::PublishLeaseState(const raft::Raft& raft,
                                       const std::shared_ptr<const Region>& region,
                                       const Conditions& conditions,
                                       const std::shared_ptr<const LeaseQuorum>& quorum) {
  const raft::LogTail& tail = raft.tail();
  // A replica can win an election before it has installed its first snapshot. Its empty descriptor
  // would seem to cover all keys.
  const bool can_lead = !conditions.is_stopped && !region->IsUninitialized();
  LeaseState state{.self = raft.id(),
                   .term = raft.term(),
                   .is_leader = raft.is_leader() && can_lead,
                   .leader = conditions.is_stopped ? PeerId() : raft.leader(),
                   .lease_until = {},
                   .generation = conditions.generation,
                   .has_consistent_data = !conditions.is_installing && !conditions.is_stopped,
                   .is_retired = conditions.is_stopped,
                   .applied = tail.applied(),
                   .has_unapplied_entries = tail.applied() < tail.last().index};
  // During a split or a merge, another region's leader may already serve some of these keys.
  const bool owns_keys = state.is_leader && !conditions.is_splitting && !region->pending_merge;
  // The state machine has every write that earlier leaders acknowledged once it has applied an
  // entry of this leader's term (Raft 6.4).
  if (owns_keys && tail.TermAt(tail.applied()) == state.term) {
    state.lease_until = raft.LeaseUntil();
  }
  // A follower can apply a committed entry, and show it to a reader, before the leader does. That
  // is observable only if followers serve reads.
  const bool ready = !conditions.has_follower_reads || tail.applied() == tail.committed();
  read_delegate_.Publish(region, state, ready, quorum);
}

void PublishedState::PublishCommitted(const raft::LogTail& tail) {
  committed_.store(tail.committed().value(), std::memory_order_relaxed);
}

void PublishedState::PublishLogSizes(const raft::LogTail& tail) {
  cached_bytes_.store(tail.resident_bytes(), std::memory_order_relaxed);
  const std::uint64_t ahead =
      tail.applied() > tail.durable() ? tail.applied().DistanceFrom(tail.durable()) : 0;
  ahead_entries_.store(ahead, std::memory_order_relaxed);
}

bool PublishedState::ClearImpaired(const raft::HardState& state) {
  if (state.impaired_until || !impaired_.load(std::memory_order_relaxed)) return false;
  impaired_.store(false, std::memory_order_relaxed);
  return true;
}

ReplicaLogHint PublishedState::log_hint() const {
  return {.cached_bytes = cached_bytes_.load(std::memory_order_relaxed),
          .ahead_entries = ahead_entries_.load(std::memory_order_relaxed),
          .poisoned = poisoned_.load(std::memory_order_relaxed),
          .impaired = impaired_.load(std::memory_order_relaxed)};
}

}  // namespace rutile::store
