#include "store/lifecycle/uninitialized_peers.h"

#include <algorithm>
#include <cstddef>

#include "base/diagnostics/probe.h"
#include "base/key_range.h"

namespace rutile::store {
namespace {

constexpr Duration kDescriptorQueryInterval = Milliseconds(300);
// A peer that gets no messages for this long is assumed to have left its group.
constexpr Duration kIdlePeerTimeout = Seconds(60);
// A message with more entry bytes is not held. Its sender repeats it.
constexpr std::size_t kMaxHeldBytes = std::size_t{64} << 10;

bool IsNewer(const Region& region, const Region& than) {
  if (than.IsUninitialized()) return !region.IsUninitialized();
  return region.epoch.version >= than.epoch.version &&
         region.epoch.conf_version >= than.epoch.conf_version;
}

bool IsRemoved(const UninitializedPeer& peer) {
  return !peer.known.IsUninitialized() && peer.known.HasRemoved(peer.self);
}

bool MayResumeSnapshot(const UninitializedPeer& peer, const RegionMap& ranges) {
  return peer.snapshot_region && !peer.is_opening && !IsRemoved(peer) &&
         ranges.IsFree(*peer.snapshot_region);
}

}  // namespace

void UninitializedPeers::Add(RegionId region, UninitializedPeer peer) {
  if (peer.snapshot_region) with_snapshot_.insert(region);
  peers_[region] = std::move(peer);
}

bool UninitializedPeers::AwaitsOlderSnapshot(const Region& region, const RegionMap& ranges) const {
  const KeyRange keys{region.start_key, region.end_key};
  return std::ranges::any_of(with_snapshot_, [&](RegionId other) {
    const UninitializedPeer& peer = peers_.at(other);
    if (other == region.id || !MayResumeSnapshot(peer, ranges)) return false;
    const Region& snapshot = *peer.snapshot_region;
    return snapshot.epoch.version < region.epoch.version &&
           !keys.Intersect({snapshot.start_key, snapshot.end_key}).empty();
  });
}

void UninitializedPeers::OnMessage(RegionId region, StoreId from, raft::Message message) {
  UninitializedPeer& peer = peers_[region];
  peer.from = from;
  peer.last_heard = clock_.Now();
  // A later peer must not inherit the log of an earlier one, which has to be destroyed first.
  if (!peer.recovered) peer.self = std::max(peer.self, message.to);
  if (peer.self == message.to && message.slice.size_bytes() <= kMaxHeldBytes) {
    peer.message = std::move(message);
  }
}

bool UninitializedPeers::Covers(RegionId region, PeerId peer) const {
  const auto found = peers_.find(region);
  return found != peers_.end() && (found->second.recovered || peer <= found->second.self);
}

bool UninitializedPeers::OnDescriptor(Region descriptor) {
  const auto found = peers_.find(descriptor.id);
  if (found == peers_.end() || !IsNewer(descriptor, found->second.known)) return false;
  found->second.known = std::move(descriptor);
  return true;
}

UninitializedPeers::Decision UninitializedPeers::Decide(RegionId region, bool may_query,
                                                        RegionMap& ranges) {
  const auto found = peers_.find(region);
  if (found == peers_.end() || found->second.is_opening) return {};
  UninitializedPeer& peer = found->second;
  const Region& known = peer.known;
  const bool is_removed = IsRemoved(peer);
  if (is_removed && !peer.recovered) {
    peers_.erase(found);  // It has left nothing on disk.
    return {};
  }
  const bool resumes_snapshot = MayResumeSnapshot(peer, ranges);
  const Region& wanted = resumes_snapshot ? *peer.snapshot_region : known;
  const bool has_range = known.FindPeer(peer.self) != nullptr && ranges.IsFree(wanted) &&
                         !AwaitsOlderSnapshot(wanted, ranges);
  RUTILE_SOMETIMES(!known.IsUninitialized() && !ranges.IsFree(known),
                   "store: a message for a child region arrives before the split is applied");
  // The log of a removed peer may hold a split whose children can get their data only through it.
  const bool may_destroy =
      is_removed && (peer.recovered->replay_to.IsZero() || ranges.IsFree(known));
  if (!may_destroy && !has_range) {
    const Instant now = clock_.Now();
    if (!may_query || now - peer.last_query < kDescriptorQueryInterval) return {};
    peer.last_query = now;
    return {.query = peer.from};
  }
  if (has_range) ranges.Claim(wanted);
  if (!resumes_snapshot) peer.snapshot_region.reset();
  peer.is_opening = true;
  return {.open = peer, .has_range = has_range};
}

bool UninitializedPeers::AcceptsSplit(RegionId region) const {
  const auto found = peers_.find(region);
  return found == peers_.end() || !(found->second.is_opening || found->second.has_lost_data);
}

std::optional<UninitializedPeer> UninitializedPeers::Take(RegionId region) {
  with_snapshot_.erase(region);
  auto node = peers_.extract(region);
  if (node.empty()) return std::nullopt;
  return std::move(node.mapped());
}

void UninitializedPeers::ExpireIdle() {
  const Instant now = clock_.Now();
  std::erase_if(peers_, [now](const auto& one) {
    return !one.second.recovered && now - one.second.last_heard > kIdlePeerTimeout;
  });
}

std::vector<std::pair<RegionId, PeerId>> UninitializedPeers::WaitingWithLog() const {
  std::vector<std::pair<RegionId, PeerId>> waiting;
  for (const auto& [region, peer] : peers_) {
    if (peer.recovered && !peer.is_opening) waiting.emplace_back(region, peer.self);
  }
  return waiting;
}

bool UninitializedPeers::AnyHasLog() const {
  return std::ranges::any_of(peers_,
                             [](const auto& one) { return one.second.recovered.has_value(); });
}

}  // namespace rutile::store
