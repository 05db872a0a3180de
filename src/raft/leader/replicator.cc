#include "raft/leader/replicator.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "base/diagnostics/buggify.h"
#include "base/diagnostics/probe.h"
#include "raft/quorum.h"
#include "raft/state/witness.h"

namespace rutile::raft {
namespace {

// A probe is repeated after each heartbeat, and heartbeats may overtake it on a slow link. A probe
// with more bytes than this would fill the link with copies, so it is sent without its entries.
constexpr std::size_t kMaxProbeBytes = std::size_t{4} << 10;

bool IsFullVoter(const Configuration& configuration, PeerId peer) {
  return configuration.IsVoter(peer) && !configuration.IsWitness(peer);
}

bool FormsQuorumWithWitnesses(const Configuration& configuration, PeerId leader) {
  return CountVotes(configuration, [&](PeerId peer) {
           return std::optional(peer == leader || configuration.IsWitness(peer));
         }) == VoteResult::kWon;
}

// Asks the host to send a snapshot, because the follower needs entries that are compacted.
void RequestSnapshot(LocalPeer& self, PeerId to, Progress& peer) {
  if (!peer.active()) {
    RUTILE_SOMETIMES(true, "raft: a snapshot waits until the follower is active");
    // The follower may be down. Its next reply repeats the request.
    if (peer.state() != Progress::State::kSnapshot) peer.Pause();
    return;
  }
  const Index base = self.tail().base().index;
  peer.BecomeSnapshot(self.tail().applied());
  peer.set_sent_commit(base);  // The snapshot implies at least this commit index.
  self.effects().snapshots.push_back(
      {.to_peer = to, .at_least = base, .witness = self.configuration().IsWitness(to)});
}

}  // namespace

void Replicator::SendAppends(LocalPeer& self, PeerId to, Progress& peer) {
  while (peer.next() <= SendLimit(self, to) && peer.CanSend(WindowOf(self.options()))) {
    if (!SendAppend(self, to, peer)) return;
  }
}

void Replicator::BroadcastAppends(LocalPeer& self) {
  Messages& out = self.effects().messages;
  out.reserve(out.size() + followers_.size());
  for (auto& [to, peer] : followers_) SendAppends(self, to, peer);
}

void Replicator::ResumeStreams(LocalPeer& self) {
  for (auto& [to, peer] : followers_) {
    if (peer.state() == Progress::State::kReplicate) SendAppends(self, to, peer);
  }
}

void Replicator::SendToWitnesses(LocalPeer& self) {
  if (self.configuration().witnesses.empty()) return;
  for (auto& [to, peer] : followers_) {
    if (self.configuration().IsWitness(to)) SendAppends(self, to, peer);
  }
}

void Replicator::AnnounceCommit(LocalPeer& self, PeerId to, Progress& peer) {
  // The follower cannot commit more than it was sent.
  const Index useful = std::min(self.tail().committed(), peer.next().Prev());
  if (peer.sent_commit() >= useful || !peer.CanSend(WindowOf(self.options()))) return;
  if (peer.next() <= SendLimit(self, to)) {
    SendAppend(self, to, peer);
  } else {
    SendEmptyAppend(self, to, peer);
  }
}

void Replicator::Retransmit(LocalPeer& self, PeerId to, Progress& peer, bool impaired) {
  const Progress::Window window = WindowOf(self.options());
  peer.ResumeProbing();
  switch (peer.state()) {
    case Progress::State::kSnapshot: return;
    case Progress::State::kProbe:
      if (peer.CanSend(window)) SendAppend(self, to, peer);
      return;
    case Progress::State::kReplicate:
      // The match of an impaired follower may come from a late acknowledgement of entries that it
      // has since lost. It is asked again with every heartbeat, and its rejection corrects that.
      if ((peer.match() >= SendLimit(self, to) && !impaired) || peer.cold_read_pending()) return;
      if (peer.next() <= SendLimit(self, to) && peer.CanSend(window)) {
        SendAppends(self, to, peer);
      } else {
        SendEmptyAppend(self, to, peer);
      }
      return;
  }
}

void Replicator::OnQuorumCheck(LocalPeer& self) {
  const Configuration& all = self.configuration();
  if (all.witnesses.empty()) return;
  only_witnesses_active_ =
      std::none_of(followers_.begin(), followers_.end(), [&all](const auto& follower) {
        return IsFullVoter(all, follower.first) && follower.second.active();
      });
  SendToWitnesses(self);
}

void Replicator::BroadcastHeartbeat(LocalPeer& self, const Heartbeat& heartbeat) {
  const PeerIds* const hibernate = heartbeat.hibernate;
  if (hibernate == nullptr) {
    CancelHibernationRequest();
  } else if (!hibernation_requested()) {
    first_hibernation_round_ = heartbeat.round;
    for (auto& [id, peer] : followers_) peer.set_agreed_to_hibernate(false);
  }
  Messages& out = self.effects().messages;
  out.reserve(out.size() + followers_.size());
  const Index kept_from = followers_.KeptFrom();
  for (auto& [to, peer] : followers_) {
    Message& message = self.Send(MessageType::kHeartbeat, to);
    message.round = heartbeat.round;
    if (heartbeat.periodic) peer.OnPeriodicHeartbeat(heartbeat.round);
    // Beyond its match the follower's log may hold entries of another leader.
    message.commit = std::min(peer.match(), self.tail().committed());
    peer.set_sent_commit(message.commit);
    message.match = kept_from;
    message.priority = heartbeat.preferred_priority;
    if (hibernate != nullptr) {
      message.quiet = std::binary_search(hibernate->begin(), hibernate->end(), to);
    }
  }
}

void Replicator::OnColdRead(LocalPeer& self, const ColdRead& read, LogSlice slice) {
  Progress* peer = followers_.Find(read.to_peer);
  // A read of another term was requested during an earlier leadership.
  if (read.term != self.term() || peer == nullptr || !peer->cold_read_pending()) return;
  peer->set_cold_read_pending(false);
  if (peer->state() == Progress::State::kSnapshot) return;
  if (slice.empty()) {
    RUTILE_SOMETIMES(true, "raft: a cold read fails");
    peer->Pause();
    peer->RestartRetransmitTimer();
    return;
  }
  // A leader's log only grows during its term, so the disk should hold what was requested. The
  // result is still checked by (index, term): nothing is trusted by its index alone.
  const LogTail& tail = self.tail();
  const bool wanted = slice.prev == read.prev && slice.prev.index == peer->next().Prev() &&
                      slice.Validate() && tail.Contains(slice.prev) && tail.Contains(slice.last());
  RUTILE_SOMETIMES(!wanted, "raft: the result of a cold read is obsolete");
  if (wanted) SendSlice(self, read.to_peer, *peer, std::move(slice));
  SendAppends(self, read.to_peer, *peer);
}

void Replicator::OnSnapshotSent(const LocalPeer& self, PeerId to, LogId id, bool sent) {
  Progress* peer = followers_.Find(to);
  if (peer == nullptr) return;
  RUTILE_SOMETIMES(!sent, "raft: sending a snapshot fails");
  peer->RestartRetransmitTimer();
  peer->OnSnapshotSent(sent ? std::min(id.index, self.tail().last().index) : Index());
}

void Replicator::OnUnreachable(PeerId to) {
  Progress* peer = followers_.Find(to);
  if (peer == nullptr) return;
  peer->OnUnreachable();
  peer->RestartRetransmitTimer();
}

Index Replicator::WitnessLimit(const LocalPeer& self) const {
  const Configuration& all = self.configuration();
  const bool alone = only_witnesses_active_ && FormsQuorumWithWitnesses(all, self.id());
  Index limit = alone ? self.tail().durable() : Index();
  for (const auto& [id, peer] : followers_) {
    if (IsFullVoter(all, id)) limit = std::max(limit, peer.match());
  }
  return std::min(limit, self.tail().last().index);
}

bool Replicator::SendAppend(LocalPeer& self, PeerId to, Progress& peer) {
  const Index limit = SendLimit(self, to);
  if (peer.capacity() == 0 || peer.next() > limit.Next()) {
    // The follower may not be sent entries now, but it can be probed.
    SendEmptyAppend(self, to, peer);
    return false;
  }
  const LogTail& tail = self.tail();
  const Index prev = peer.next().Prev();
  const std::optional<Term> prev_term = tail.TermAt(prev);
  if (!prev_term) {
    RequestSnapshot(self, to, peer);
    return false;
  }
  const std::size_t allowed =
      std::min<std::uint64_t>(self.options().max_append_bytes, peer.capacity());
  const std::size_t max_bytes =
      RUTILE_BUGGIFY("buggify raft: an append of one entry") ? 0 : allowed;
  LogSlice slice;
  if (!tail.ReadInto(slice, prev, limit, max_bytes)) {
    // Only durable entries are evicted, so the host can read them, up to the first resident one.
    peer.set_cold_read_pending(true);
    self.effects().cold_reads.push_back({.to_peer = to,
                                         .term = self.term(),
                                         .prev = {*prev_term, prev},
                                         .to = std::min(limit, tail.first_resident().Prev()),
                                         .max_bytes = allowed});
    return false;
  }
  SendSlice(self, to, peer, std::move(slice));
  return true;
}

void Replicator::SendEmptyAppend(LocalPeer& self, PeerId to, Progress& peer) {
  const Index prev = peer.next().Prev();
  const std::optional<Term> prev_term = self.tail().TermAt(prev);
  // The entry was compacted while it was in flight or lost.
  if (!prev_term) return RequestSnapshot(self, to, peer);
  SendSlice(self, to, peer, {.prev = {*prev_term, prev}});
}

void Replicator::SendSlice(LocalPeer& self, PeerId to, Progress& peer, LogSlice&& slice) {
  if (self.configuration().IsWitness(to)) StripData(slice);
  const std::size_t bytes = slice.size_bytes();
  const bool is_probe = peer.state() == Progress::State::kProbe;
  if (is_probe && bytes > kMaxProbeBytes) return SendEmptyAppend(self, to, peer);
  if (is_probe || !slice.empty()) peer.OnSent(slice.last().index, bytes);
  peer.RestartRetransmitTimer();
  CancelHibernationRequest();
  Message& message = self.Send(MessageType::kAppend, to);
  message.slice = std::move(slice);
  message.commit = self.tail().committed();
  peer.set_sent_commit(message.commit);
}

}  // namespace rutile::raft
