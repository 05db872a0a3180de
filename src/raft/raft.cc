#include "raft/raft.h"

#include <utility>

#include "base/check.h"
#include "base/prefetch.h"
#include "raft/core/core.h"

namespace rutile::raft {

bool Effects::empty() const {
  return !write && messages.empty() && committed.empty() && reads.empty() && cold_reads.empty() &&
         snapshots.empty() && !install && !state_changed && poisoned.empty();
}

Raft::Raft(const Options& options, Start start, Random& random, Instant now)
    : core_(std::make_unique<Core>(options, std::move(start), random, now)) {}

Raft::~Raft() = default;

Effects Raft::Tick(Instant now) { return core_->Tick(now); }

Effects Raft::Step(Instant now, Message&& message) { return core_->Step(now, std::move(message)); }

ProposeResult Raft::Propose(Instant now, std::span<Bytes> payloads) {
  return core_->Propose(now, payloads);
}

std::pair<Result<Proposed>, Effects> Raft::ProposeChange(Instant now,
                                                         const ConfigurationChange& change) {
  return core_->ProposeChange(now, change);
}

Effects Raft::ReadIndex(Instant now, ReadId id, Rare<std::string> context) {
  return core_->ReadIndex(now, id, std::move(context));
}

std::optional<Instant> Raft::LeaseUntil() const {
  const Leadership* leadership = core_->leadership();
  return leadership == nullptr ? std::nullopt : leadership->LeaseUntil(core_->self());
}

Effects Raft::Campaign(Instant now) { return core_->Campaign(now); }

Effects Raft::ForceLeader(Instant now, std::vector<Bytes> first_entries) {
  return core_->ForceLeader(now, first_entries);
}

Effects Raft::ForceCommit(Instant now) { return core_->ForceCommit(now); }

Effects Raft::BroadcastHeartbeat(Instant now) { return core_->BroadcastHeartbeat(now); }

Effects Raft::TransferLeadership(Instant now, PeerId to) {
  return core_->TransferLeadership(now, to);
}

Effects Raft::SetPriority(Instant now, std::int32_t priority) {
  return core_->SetPriority(now, priority);
}
Effects Raft::SetLimits(Instant now, const Limits& limits) { return core_->SetLimits(now, limits); }
Effects Raft::OnDurable(Instant now, const Mark& mark) { return core_->OnDurable(now, mark); }

Effects Raft::OnApplied(Instant now, Index index) { return core_->OnApplied(now, index); }

Effects Raft::OnColdRead(Instant now, const ColdRead& read, LogSlice slice) {
  return core_->OnColdRead(now, read, std::move(slice));
}

Effects Raft::OnSnapshotSent(Instant now, PeerId to_peer, LogId id, bool sent) {
  return core_->OnSnapshotSent(now, to_peer, id, sent);
}

Effects Raft::OnUnreachable(Instant now, PeerId peer) { return core_->OnUnreachable(now, peer); }

void Raft::CompactTo(Index index) { core_->CompactTo(index); }

std::size_t Raft::Evict(std::size_t keep_bytes) { return core_->Evict(keep_bytes); }

PeerId Raft::id() const { return core_->self().id(); }
Term Raft::term() const { return core_->self().term(); }
Role Raft::role() const { return core_->self().role(); }
PeerId Raft::leader() const { return core_->self().leader(); }
const HardState& Raft::hard_state() const { return core_->self().hard_state(); }
const LogTail& Raft::tail() const { return core_->self().tail(); }
const Configuration& Raft::configuration() const { return core_->self().configuration(); }
const Configuration& Raft::ConfigurationAt(Index index) const {
  return core_->self().configurations().At(index);
}
Limits Raft::limits() const { return core_->self().limits(); }
Index Raft::configuration_since() const { return core_->self().configurations().since().index; }
Index Raft::catch_up_index() const {
  const Leadership* leadership = core_->leadership();
  return leadership == nullptr ? Index() : leadership->catch_up_index();
}
bool Raft::HasCommittedInTerm() const { return core_->self().HasCommittedInTerm(); }
Effects Raft::OnPeerLiveness(Instant now, PeerId peer, bool live) {
  return core_->OnPeerLiveness(now, peer, live);
}
bool Raft::is_hibernated() const { return core_->is_hibernated(); }
void Raft::SetLeasePromised(bool promised) { core_->SetLeasePromised(promised); }
void Raft::SetLeaseQuorum(bool has_quorum) { core_->SetLeaseQuorum(has_quorum); }
Effects Raft::ExpireElectionTimer(Instant now) { return core_->ExpireElectionTimer(now); }

bool Raft::poisoned() const { return core_->poisoned(); }
std::vector<PeerStatus> Raft::Peers() const { return core_->Peers(); }
Index Raft::LowestMatch() const {
  const Leadership* leadership = core_->leadership();
  return leadership == nullptr ? Index() : leadership->followers().LowestMatch(tail().last().index);
}
Index Raft::KeptFrom() const { return core_->KeptFrom(); }
std::vector<PeerId> Raft::StopKeeping(Index below) { return core_->StopKeeping(below); }
std::string Raft::DebugString() const { return core_->DebugString(); }

void Raft::Prefetch() const {
  PrefetchObject(*core_);
  tail().Prefetch();
  if (const Leadership* leadership = core_->leadership()) {
    PrefetchObject(*leadership);
    for (const auto& follower : leadership->followers()) PrefetchObject(follower);
  }
}

}  // namespace rutile::raft
