#include "store/liveness/lease_guard.h"

#include <fmt/core.h>

#include <optional>
#include <string_view>
#include <utility>
#include <variant>

#include "store/peer_message.h"

namespace rutile::store {
namespace {

// If `bytes` is a heartbeat reply, returns it without its lease promise and marked as giving no
// lease.
std::optional<std::string> WithoutLease(std::string_view bytes) {
  Result<PeerMessage> decoded = DecodePeerMessage(bytes);
  if (!decoded.ok()) return std::nullopt;
  auto* envelope = std::get_if<RaftEnvelope>(&decoded.value());
  if (envelope == nullptr || envelope->message.type != raft::MessageType::kHeartbeatReply) {
    return std::nullopt;
  }
  envelope->promise_epoch = 0;
  envelope->message.rejected = true;
  return Encode(*envelope);
}

}  // namespace

void LeaseGuard::ObservePeer(StoreId peer, Duration election_timeout) {
  if (election_timeout >= election_timeout_) return;
  bool is_new = false;
  {
    MutexLock lock(mutex_);
    const Instant now = clock_.Now();
    suspended_until_ = now + election_timeout_;
    std::erase_if(short_peers_, [now](const auto& entry) {
      return now - entry.second.heard_at > kWarningLifetime;
    });
    is_new = !short_peers_.contains(peer);
    if (is_new && short_peers_.size() >= kMaxWarnings) return;
    short_peers_[peer] = {.election_timeout = election_timeout, .heard_at = now};
  }
  if (is_new) RUTILE_LOG(logger_, kWarn, Describe(peer, election_timeout));
}

std::vector<std::string> LeaseGuard::Warnings() const {
  std::vector<std::string> warnings;
  MutexLock lock(mutex_);
  for (const auto& [store, peer] : short_peers_) {
    if (clock_.Now() - peer.heard_at > kWarningLifetime) continue;
    warnings.push_back(Describe(store, peer.election_timeout));
  }
  return warnings;
}

std::string LeaseGuard::Describe(StoreId peer, Duration election_timeout) const {
  return fmt::format(
      "store {} has election-timeout-ms {} and this node has {}, so leases would be unsafe and "
      "this node's leaders ask a quorum for each read; give all nodes the same value",
      ToString(peer), ToMilliseconds(election_timeout), ToMilliseconds(election_timeout_));
}

bool LeaseGuard::AreLeasesSuspended() const {
  const Instant until = suspended_until_;
  return until != Instant::min() && clock_.Now() < until;
}

void LeaseGuard::Start(Receiver receiver) {
  inner_.Start(
      [this, receiver = std::move(receiver)](StoreId from, std::string_view bytes) mutable {
        if (!AreLeasesSuspended()) return receiver(from, bytes);
        const std::optional<std::string> marked = WithoutLease(bytes);
        receiver(from, marked ? std::string_view(*marked) : bytes);
      });
}

void LeaseGuard::Send(StoreId to, std::string message) { inner_.Send(to, std::move(message)); }

void LeaseGuard::SendBulk(StoreId to, std::string message) {
  inner_.SendBulk(to, std::move(message));
}

}  // namespace rutile::store
