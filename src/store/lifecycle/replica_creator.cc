#include "store/lifecycle/replica_creator.h"

#include <optional>

#include "base/diagnostics/probe.h"
#include "store/admin/split.h"
#include "store/repair/log_repair.h"
#include "store/replica/replica.h"

namespace rutile::store {
namespace {

bool IsVoteRequest(raft::MessageType type) {
  return type == raft::MessageType::kPreVote || type == raft::MessageType::kVote;
}

// A leader or a candidate sends these to members that may not exist yet.
bool MayCreatePeer(raft::MessageType type) {
  return type == raft::MessageType::kAppend || type == raft::MessageType::kHeartbeat ||
         IsVoteRequest(type);
}

// Returns whether the peer can take part in its group with its log alone. That needs the group's
// configuration. No reported descriptor is older than a log that begins with its region's split,
// but one may be older than the base of any other log.
bool CanKeepLog(const UninitializedPeer& peer) {
  const wal::RegionLog& log = peer.recovered->log;
  return !peer.has_lost_data && log.base == kInitialLogId && log.last != log.base &&
         peer.known.peers.size() > 1;
}

void StartWithHeldMessage(ReplicaRegistry::NewReplica& created) {
  created.replica->Start();
  if (created.peer && created.peer->message) {
    created.replica->OnMessage(created.peer->from, *std::move(created.peer->message));
  }
}

}  // namespace

// --- Creation by a message.

void ReplicaCreator::OnMessageForAbsentPeer(StoreId from, Replica* current, RaftEnvelope envelope) {
  const RegionId region = envelope.region;
  const raft::MessageType type = envelope.message.type;
  const PeerId sender = envelope.message.from;
  const bool is_proof = deps_.membership.IsProof(envelope.message);
  if (!(MayCreatePeer(type) || is_proof) || envelope.message.to.IsZero()) return;
  if (current != nullptr) {
    if (envelope.message.to < current->self()) {
      RUTILE_SOMETIMES(true, "store: a message arrives for a peer that a later one has replaced");
      return deps_.membership.Reply(from, region, sender);
    }
    // A deposed leader may add a peer here without ever having heard of the current one.
    if (envelope.message.term < current->lease_state().term) return;
    // A group has one peer on a store at a time, so a sender that knows a later peer has applied
    // the removal of the current one. The sender will repeat its message.
    RUTILE_SOMETIMES(true, "store: a message for a later peer retires the current one");
    return current->Notify(lifecycle::Removed{});
  }
  // The peer may have been destroyed, and its tombstone lost with the engine. It would come back
  // without its term and its vote, and could give a stale member or a deposed leader a majority.
  if (deps_.options.engine_history != EngineHistory::kComplete && !is_proof) {
    if (IsVoteRequest(type)) return;
    if (!deps_.registry.KnowsAbsentPeer(region, envelope.message.to)) {
      RUTILE_SOMETIMES(true, "store: a store without tombstones asks whether a peer is a member");
      return deps_.membership.RequestProof(from, region, envelope.message);
    }
  }
  switch (deps_.registry.HoldMessage(from, std::move(envelope))) {
    case ReplicaRegistry::Delivery::kDropped: return;
    case ReplicaRegistry::Delivery::kTombstoned:
      RUTILE_SOMETIMES(true, "store: a message for a tombstoned peer is rejected");
      return deps_.membership.Reply(from, region, sender);
    case ReplicaRegistry::Delivery::kHeld: return Advance(region, /*may_query=*/true);
  }
}

void ReplicaCreator::OnDescriptor(Region descriptor) {
  const RegionId region = descriptor.id;
  if (deps_.registry.LearnDescriptor(std::move(descriptor))) Advance(region, /*may_query=*/false);
}

void ReplicaCreator::PollUninitialized() {
  for (const auto& [region, self] : deps_.registry.PollUninitialized()) {
    deps_.membership.QueryAll(region, self, {});
  }
}

void ReplicaCreator::Advance(RegionId region, bool may_query) {
  const UninitializedPeers::Decision next = deps_.registry.DecideUninitialized(region, may_query);
  if (next.query) deps_.membership.QueryStore(*next.query, region);
  if (next.open) Open(region, *next.open, next.has_range);
}

void ReplicaCreator::Open(RegionId region, const UninitializedPeer& peer, bool has_range) {
  RUTILE_SOMETIMES(!peer.recovered, "store: a message creates a replica");
  RUTILE_SOMETIMES(peer.recovered.has_value(),
                   "store: an uninitialized replica is reopened after a restart");
  if (peer.recovered && has_range && CanKeepLog(peer)) {
    // An intact peer may lack these entries, so they stay until a leader permits the rebuild.
    RUTILE_SOMETIMES(true, "store: a child region without data keeps its log");
    RecoveredReplica without_data = *peer.recovered;
    without_data.lacks_data = true;
    return StartEmpty(peer.known, peer.self, without_data);
  }
  RUTILE_LOG(deps_.logger, kInfo,
             "created an uninitialized replica; waiting for its first snapshot",
             {"region", ToString(region)}, {"peer", ToString(peer.self)});
  if (!peer.recovered) return StartEmpty({.id = region}, peer.self, {.fresh = true});
  if (peer.snapshot_region) {
    return StartEmpty(*peer.snapshot_region, peer.self, *peer.recovered);
  }
  // Only the hard state is kept.
  const wal::RegionLog& log = peer.recovered->log;
  Result<raft::HardState> state =
      log.state.empty() ? raft::HardState{.term = log.last.term} : DecodeHardState(log.state);
  if (!state.ok()) return deps_.on_failure(state.status());
  if (log.last == LogId()) return StartWithHardState(region, peer.self, state.value());
  RUTILE_SOMETIMES(true, "store: a log is discarded because its data must come from a snapshot");
  const raft::HardState kept = HardStateAfterLogLoss(std::move(state).value(), log.last);
  deps_.destroyer.ResetLog(region, peer.self, kept, [this, region, self = peer.self, kept] {
    StartWithHardState(region, self, kept);
  });
}

// --- Creation by a split.

void ReplicaCreator::OnRegionApplied(const Region& region, const std::vector<Region>& children,
                                     bool leads) {
  Result<ReplicaRegistry::SplitResult> split = deps_.registry.ApplyDescriptor(region, children);
  if (!split.ok()) return deps_.on_failure(split.status());
  for (const Region& child : split.value().orphaned) {
    RUTILE_SOMETIMES(true, "store: a split creates a child region whose peer was already removed");
    deps_.destroyer.DestroyOrphan(child);
  }
  const bool scatters =
      children.size() >= kMinChildrenToScatter && deps_.options.replica.hibernate_regions;
  for (ReplicaRegistry::NewReplica& created : split.value().created) {
    Replica& replica = *created.replica;
    RUTILE_LOG(deps_.logger, kInfo, "region created by split",
               {"region", ToString(replica.region_id())}, {"peer", ToString(replica.self())},
               {"of", ToString(region.id)});
    deps_.runtime.SendHeartbeatsTo(*replica.lease_state().region);
    StartWithHeldMessage(created);
    if (leads || scatters) replica.CampaignImmediately(/*only_if_successor=*/scatters);
  }
}

// --- Empty replicas.

void ReplicaCreator::Recreate(const Region& applied, PeerId self, const raft::HardState& state) {
  deps_.destroyer.Wipe(applied, self, state, [this, region = applied.id, self, state] {
    StartWithHardState(region, self, state);
  });
}

void ReplicaCreator::StartWithHardState(RegionId region, PeerId self,
                                        const raft::HardState& state) {
  StartEmpty({.id = region}, self, {.log = {.peer = self, .state = EncodeHardState(state)}});
  deps_.liveness.RecordReplicaFailure();  // This wakes the leader if it hibernates.
}

void ReplicaCreator::StartEmpty(const Region& region, PeerId self,
                                const RecoveredReplica& recovered) {
  Result<ReplicaRegistry::NewReplica> result = deps_.registry.CreateEmpty(region, self, recovered);
  if (!result.ok()) return deps_.on_failure(result.status());
  ReplicaRegistry::NewReplica& created = result.value();
  if (created.replica == nullptr) return;
  StartWithHeldMessage(created);
  // The reported descriptor may say that the peer was removed, and then the replica retires.
  if (created.peer && created.peer->recovered) {
    created.replica->Notify(lifecycle::RemoteRegion{std::move(created.peer->known)});
  }
}

}  // namespace rutile::store
