#include "store/admin/group_members.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "base/diagnostics/probe.h"
#include "base/random.h"
#include "store/busy_backoff.h"
#include "store/redirection.h"

namespace rutile::store {

GroupMembers::GroupMembers(Region region, PeerId self, const LogSlice& unapplied)
    : region_id_(region.id),
      self_(self),
      region_(std::make_shared<const Region>(std::move(region))) {
  addresses_.Learn(*region_);
  addresses_.Learn(unapplied);
}

std::shared_ptr<const Region> GroupMembers::SetRegion(std::shared_ptr<const Region> region) {
  addresses_.Learn(*region);
  addresses_.PruneRemoved(*region);
  checked_sender_ = {};
  return std::exchange(region_, std::move(region));
}

std::vector<Peer> GroupMembers::RemovedSince(const Region& before) const {
  std::vector<Peer> removed;
  for (const Peer& peer : before.peers) {
    if (peer.id != self_ && region_->HasRemoved(peer.id)) removed.push_back(peer);
  }
  return removed;
}

NotLeader GroupMembers::NotLeaderError(PeerId leader) const {
  return NotLeaderIn(*region_, self_, leader);
}

RegionError GroupMembers::RefusalError(raft::ProposeError refusal, const raft::Raft& raft) const {
  if (refusal != raft::ProposeError::kBusy) return NotLeaderError(raft.leader());
  return ServerIsBusy{.reason = "too many bytes are waiting to be committed or applied in region " +
                                ToString(region_id_),
                      .backoff = kBusyBackoff};
}

bool GroupMembers::Accepts(const raft::Message& message) const {
  // An uninitialized peer cannot replay a log from its start, since it lacks the initial
  // descriptor.
  return message.type != raft::MessageType::kAppend || !message.slice.prev.index.IsZero() ||
         !region_->IsUninitialized();
}

bool GroupMembers::OnMessage(StoreId from, const raft::Message& message) {
  if (from.IsZero()) return false;
  addresses_.Learn(message.from, from);
  if (message.type == raft::MessageType::kAppend) addresses_.Learn(message.slice);
  switch (message.type) {
    case raft::MessageType::kPreVote:
    case raft::MessageType::kVote:
    case raft::MessageType::kAppend:
    case raft::MessageType::kHeartbeat:
    case raft::MessageType::kReadIndex:
      if (message.from == checked_sender_ || !region_->HasRemoved(message.from)) {
        checked_sender_ = message.from;
        return false;
      }
      RUTILE_SOMETIMES(true, "store: a stale peer is notified of its removal");
      return true;
    default: return false;
  }
}

bool GroupMembers::OnRemoteRegion(const Region& remote, const raft::Raft& raft) {
  RUTILE_SOMETIMES(remote.IsMergedAway(), "store: a leftover merge source is destroyed");
  // The change that adds this peer may never commit, or may be about to. An empty peer can be
  // destroyed in either case: its votes are not counted (see PlanChange), and the next message
  // recreates it.
  const bool is_empty = region_->IsUninitialized() && raft.tail().last() == LogId{} &&
                        !raft.hard_state().impaired_until;
  const bool is_unknown = is_empty && remote.FindPeer(self_) == nullptr;
  if (!remote.HasRemoved(self_) && !is_unknown) {
    addresses_.Learn(remote);
    return false;
  }
  RUTILE_SOMETIMES(!remote.HasRemoved(self_),
                   "store: an uninitialized peer turns out not to be a member");
  RUTILE_SOMETIMES(region_->IsUninitialized(), "store: a peer is removed before it has any data");
  RUTILE_SOMETIMES(raft.poisoned(), "store: a poisoned replica learns that it was removed");
  return true;
}

bool GroupMembers::IsDown(PeerId peer, const StoreLiveness& liveness) const {
  const std::optional<Peer> found = addresses_.Find(peer);
  return !found || !liveness.IsLive(found->store);
}

bool GroupMembers::AreAllUp(const StoreLiveness& liveness) const {
  return std::ranges::all_of(region_->peers, [&](const Peer& peer) {
    return peer.id == self_ || liveness.IsLive(peer.store);
  });
}

bool GroupMembers::IsSuccessor(const StoreLiveness& liveness) const {
  const auto rank = [&](const Peer& peer) -> std::uint64_t {
    if (peer.role != PeerRole::kVoter) return 0;
    if (peer.id != self_ && !liveness.IsLive(peer.store)) return 0;
    return SeededRandom(peer.id.value()).Next();
  };
  const auto first = std::ranges::max_element(region_->peers, {}, rank);
  return first != region_->peers.end() && first->id == self_;
}

}  // namespace rutile::store
