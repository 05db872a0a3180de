#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "base/rare.h"
#include "base/status.h"
#include "engine/kv_engine.h"

namespace rutile::store {

// Groups with ids below kFirstUserRegion are system groups, which user requests cannot reach.
inline constexpr RegionId kPlacementRegion{1};
inline constexpr RegionId kFirstUserRegion{2};

// Lets a store detect that a client's routing information is stale. `conf_version` increases with
// every membership change and with each step that prepares or rolls back a merge. `version`
// increases with every split and merge.
struct RegionEpoch {
  std::uint64_t conf_version = 0;
  std::uint64_t version = 0;

  friend bool operator==(const RegionEpoch&, const RegionEpoch&) = default;
};

// The values match metapb::PeerRole, except for kLeavingVoter, which the protocol does not have.
enum class PeerRole : std::uint8_t {
  kVoter = 0,
  kLearner = 1,
  // The remaining roles occur only in a joint configuration.
  kIncomingVoter = 2,  // Votes in the new configuration.
  kDemotingVoter = 3,  // Votes in the old configuration, and becomes a learner.
  kLeavingVoter = 4,   // Votes in the old configuration, and is then removed.
};

// One replica of a region, and the store that it is on.
struct Peer {
  PeerId id = {};
  StoreId store = {};
  PeerRole role = PeerRole::kVoter;

  friend bool operator==(const Peer&, const Peer&) = default;
};

// The state of a merge source that has applied the prepare step. It serves no requests until it is
// merged into its right neighbor, the target, or the merge is rolled back. See admin/merge.h.
struct PendingMerge {
  RegionId target = {};
  RegionEpoch epoch = {};    // The target can commit the merge only in this epoch.
  std::uint64_t merges = 0;  // The target's Region::merges when the merge was prepared.
  // The target's Region::LastPeer() at that time, or zero below cluster version 8.
  PeerId last_peer = {};
  // The merge was committed, so the source no longer exists. This is set only in tombstones and in
  // MembershipUpdate messages.
  bool is_committed = false;

  friend bool operator==(const PendingMerge&, const PendingMerge&) = default;
};

// The region descriptor: a key range and the peers that replicate it. The boundaries are in the
// encoding that clients compare keys in: plain bytes for raw keys, and memcomparable for
// transactional keys.
struct Region {
  RegionId id = {};
  std::string start_key = {};  // Inclusive. Empty means no lower bound.
  std::string end_key = {};    // Exclusive. Empty means no upper bound.
  RegionEpoch epoch = {};
  std::vector<Peer> peers = {};
  // The configuration is joint. The roles alone do not show that if only learners change.
  bool joint = false;
  // The highest peer id that this region ever had, or zero if that peer is still in `peers`. Peer
  // ids only increase, so a peer that is not above it and not in `peers` was permanently removed.
  PeerId last_peer = {};
  std::uint64_t merges = 0;               // The number of regions merged into this one.
  RegionId last_merge_source = {};        // The source of the latest of those merges.
  Rare<PendingMerge> pending_merge = {};  // Set while this region is the source of a merge.

  bool Contains(std::string_view key) const {
    return key >= start_key && (end_key.empty() || key < end_key);
  }
  // These return null if there is no such peer.
  const Peer* PeerOn(StoreId store) const;
  const Peer* FindPeer(PeerId id) const;
  // Returns the highest peer id that the region ever had. It is nonzero if the region has peers.
  PeerId LastPeer() const;
  // Returns whether `peer` has been permanently removed, or the whole region has been merged away.
  bool HasRemoved(PeerId peer) const {
    return IsMergedAway() || (peer <= LastPeer() && FindPeer(peer) == nullptr);
  }
  bool IsMergedAway() const { return pending_merge && pending_merge->is_committed; }
  // Returns whether this is the placeholder of a replica that was created by a message and waits
  // for its first snapshot. Such a replica knows no peers.
  bool IsUninitialized() const { return peers.empty(); }

  friend bool operator==(const Region&, const Region&) = default;
};

// These convert a descriptor to and from its stored form (docs/internals/formats/region.md).
std::string EncodeRegion(const Region& region);
Result<Region> DecodeRegion(std::string_view bytes);

std::string ToString(const RegionEpoch& epoch);
std::string ToString(const Region& region);

// Returns the engine key bounds of the region in the data column families.
engine::Bounds BoundsOf(const Region& region);

}  // namespace rutile::store
