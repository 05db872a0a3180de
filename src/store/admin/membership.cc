#include "store/admin/membership.h"

#include <algorithm>
#include <utility>

#include "codec/fields.h"

namespace rutile::store {
namespace {

constexpr std::uint8_t kMembershipFormat = 1;

bool ContainsId(const raft::PeerIds& sorted, PeerId id) {
  return std::binary_search(sorted.begin(), sorted.end(), id);
}

PeerRole RoleOf(const raft::Configuration& config, PeerId id) {
  if (ContainsId(config.learners, id)) return PeerRole::kLearner;
  if (!config.IsJoint()) return PeerRole::kVoter;
  if (!ContainsId(config.outgoing, id)) return PeerRole::kIncomingVoter;
  if (ContainsId(config.voters, id)) return PeerRole::kVoter;
  return ContainsId(config.learners_next, id) ? PeerRole::kDemotingVoter : PeerRole::kLeavingVoter;
}

Result<std::vector<Peer>> DecodeNewPeers(std::string_view bytes) {
  std::vector<Peer> peers;
  if (bytes.empty()) return peers;
  std::vector<std::pair<PeerId, StoreId>> listed;
  if (!codec::DecodeTagged(bytes, kMembershipFormat, listed)) {
    return Status(Code::kCorruption, "cannot decode the new peers of a configuration entry");
  }
  peers.reserve(listed.size());
  for (const auto& [id, store] : listed) peers.push_back({.id = id, .store = store});
  return peers;
}

}  // namespace

raft::Configuration ConfigurationOf(const Region& region) {
  raft::Configuration config;
  config.voters.reserve(region.peers.size());
  for (const Peer& peer : region.peers) {
    if (peer.role == PeerRole::kLearner) {
      config.learners.push_back(peer.id);
      continue;
    }
    const bool is_incoming = peer.role == PeerRole::kIncomingVoter;
    const bool is_outgoing =
        peer.role == PeerRole::kDemotingVoter || peer.role == PeerRole::kLeavingVoter;
    if (!is_outgoing) config.voters.push_back(peer.id);
    if (region.joint && !is_incoming) config.outgoing.push_back(peer.id);
    if (peer.role == PeerRole::kDemotingVoter) config.learners_next.push_back(peer.id);
  }
  config.auto_leave = region.joint;
  for (auto* ids : {&config.voters, &config.outgoing, &config.learners, &config.learners_next}) {
    std::sort(ids->begin(), ids->end());
  }
  return config;
}

std::string EncodeNewPeers(const std::vector<Peer>& peers) {
  std::string out = codec::EncodeTagged(kMembershipFormat, peers.size());
  for (const Peer& peer : peers) out += codec::EncodeFields(peer.id, peer.store);
  return out;
}

std::vector<Peer> NewPeersOf(std::string_view payload) {
  std::string_view context;
  if (!raft::DecodeConfiguration(payload, &context)) return {};
  Result<std::vector<Peer>> peers = DecodeNewPeers(context);
  return peers.ok() ? std::move(peers).value() : std::vector<Peer>();
}

Result<Region> RegionAfter(const Region& region, std::string_view payload) {
  std::string_view context;
  const auto config = raft::DecodeConfiguration(payload, &context);
  if (!config) return Status(Code::kCorruption, "cannot decode a configuration entry");
  if (config->IsJoint() && !config->auto_leave) {
    return Status(Code::kCorruption,
                  "a region's joint configuration lacks auto-leave: " + raft::ToString(*config));
  }
  RUTILE_ASSIGN_OR_RETURN(const std::vector<Peer> added, DecodeNewPeers(context));
  Region after = region;
  after.peers.clear();
  after.joint = config->IsJoint();
  ++after.epoch.conf_version;
  for (const PeerId id : config->Members()) {
    const Peer* known = region.FindPeer(id);
    if (known == nullptr) {
      const auto it = std::find_if(added.begin(), added.end(),
                                   [id](const Peer& peer) { return peer.id == id; });
      if (it == added.end()) {
        return Status(Code::kCorruption, "the store of peer " + ToString(id) + " is unknown");
      }
      known = &*it;
    }
    after.peers.push_back({.id = id, .store = known->store, .role = RoleOf(*config, id)});
  }
  // `last_peer` is set only if the highest id ever used belongs to a removed peer.
  after.last_peer = PeerId();
  const PeerId last = std::max(region.LastPeer(), after.LastPeer());
  if (after.LastPeer() < last) after.last_peer = last;
  return after;
}

}  // namespace rutile::store
