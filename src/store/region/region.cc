#include "store/region/region.h"

#include <fmt/core.h>

#include <algorithm>

#include "codec/fields.h"
#include "codec/integers.h"
#include "codec/keys.h"

namespace rutile::store {
namespace {

// The format byte is kRegionFormat plus the flags below.
constexpr std::uint8_t kRegionFormat = 1;
constexpr std::uint8_t kJoint = 1;
constexpr std::uint8_t kHasLastPeer = 2;  // last_peer follows the peers.
constexpr std::uint8_t kHasMerged = 4;
constexpr std::uint8_t kHasPendingMerge = 8;
constexpr std::uint8_t kHasTargetLastPeer = 16;  // It follows the pending merge.
constexpr std::uint8_t kAllFlags = 31;

}  // namespace

void Fields(auto& io, codec::Is<Peer> auto& peer) {
  io(peer.id, peer.store, codec::Fixed(peer.role));
}
void Fields(auto& io, codec::Is<RegionEpoch> auto& epoch) { io(epoch.conf_version, epoch.version); }
void Fields(auto& io, codec::Is<PendingMerge> auto& merge) {
  io(merge.target, merge.epoch, merge.merges, codec::Fixed(merge.is_committed));
}

const Peer* Region::PeerOn(StoreId store) const {
  for (const Peer& peer : peers) {
    if (peer.store == store) return &peer;
  }
  return nullptr;
}

const Peer* Region::FindPeer(PeerId peer_id) const {
  for (const Peer& peer : peers) {
    if (peer.id == peer_id) return &peer;
  }
  return nullptr;
}

PeerId Region::LastPeer() const {
  PeerId last = last_peer;
  for (const Peer& peer : peers) last = std::max(last, peer.id);
  return last;
}

std::string EncodeRegion(const Region& region) {
  std::string out;
  const bool has_last_peer = !region.last_peer.IsZero();
  const bool has_target_last_peer =
      region.pending_merge && !region.pending_merge->last_peer.IsZero();
  const int flags = (region.joint ? kJoint : 0) + (has_last_peer ? kHasLastPeer : 0) +
                    (region.merges > 0 ? kHasMerged : 0) +
                    (region.pending_merge ? kHasPendingMerge : 0) +
                    (has_target_last_peer ? kHasTargetLastPeer : 0);
  codec::PutFixed8(&out, static_cast<std::uint8_t>(kRegionFormat + flags));
  codec::FieldWriter writer(&out);
  writer(region.id, region.start_key, region.end_key, region.epoch, region.peers);
  if (has_last_peer) writer(region.last_peer);
  if (region.merges > 0) writer(region.merges, region.last_merge_source);
  if (region.pending_merge) writer(*region.pending_merge);
  if (has_target_last_peer) writer(region.pending_merge->last_peer);
  return out;
}

Result<Region> DecodeRegion(std::string_view bytes) {
  codec::FieldReader reader(bytes);
  const std::uint8_t format = reader.Fixed8();
  if (format < kRegionFormat || format > kRegionFormat + kAllFlags) {
    return Status(Code::kCorruption,
                  fmt::format("region descriptor: unknown format {}, expected 1 to 32", format));
  }
  const std::uint8_t flags = format - kRegionFormat;
  Region region;
  region.joint = (flags & kJoint) != 0;
  reader(region.id, region.start_key, region.end_key, region.epoch);
  const std::uint64_t count = reader.Varint();
  region.peers.reserve(std::min<std::uint64_t>(count, reader.rest().size()));
  for (std::uint64_t i = 0; i < count && reader.ok(); ++i) {
    reader(region.peers.emplace_back());
    if (region.peers.back().role > PeerRole::kLeavingVoter) {
      return Status(Code::kCorruption, "region descriptor: unknown peer role");
    }
  }
  if ((flags & kHasLastPeer) != 0) reader(region.last_peer);
  if ((flags & kHasMerged) != 0) {
    reader(region.merges, region.last_merge_source);
    if (region.merges == 0)
      return Status(Code::kCorruption, "region descriptor: merge count is zero");
  }
  if ((flags & kHasPendingMerge) != 0) region.pending_merge = reader.Read<PendingMerge>();
  if ((flags & kHasTargetLastPeer) != 0) {
    const auto last_peer = reader.Read<PeerId>();
    if (!region.pending_merge || last_peer.IsZero())
      return Status(Code::kCorruption, "region descriptor: invalid last peer of a merge target");
    region.pending_merge->last_peer = last_peer;
  }
  if (!reader.Done()) return Status(Code::kCorruption, "region descriptor: wrong length");
  return region;
}

std::string ToString(const RegionEpoch& epoch) {
  return fmt::format("{}.{}", epoch.conf_version, epoch.version);
}

std::string ToString(const Region& region) {
  std::string out = "region " + ToString(region.id) + " epoch " + ToString(region.epoch) + " peers";
  for (const Peer& peer : region.peers) {
    out += " " + ToString(peer.id) + "/" + ToString(peer.store);
    switch (peer.role) {
      case PeerRole::kVoter: break;
      case PeerRole::kLearner: out += "L"; break;
      case PeerRole::kIncomingVoter: out += "I"; break;
      case PeerRole::kDemotingVoter: out += "D"; break;
      case PeerRole::kLeavingVoter: out += "X"; break;
    }
  }
  if (region.joint) out += " joint";
  if (region.pending_merge) out += " merging into " + ToString(region.pending_merge->target);
  return out;
}

engine::Bounds BoundsOf(const Region& region) {
  return {.lower = codec::DataKey(region.start_key), .upper = codec::DataEndKey(region.end_key)};
}

}  // namespace rutile::store
