#include "schedule/plan/placement_group.h"

#include <algorithm>
#include <cstddef>
#include <set>
#include <utility>

namespace rutile::schedule {
namespace {

using State = GroupNode::State;
using StepKind = store::MemberStep::Kind;

const GroupNode* Find(const std::vector<GroupNode>& nodes, StoreId store) {
  const auto found = std::ranges::find(nodes, store, &GroupNode::store);
  return found == nodes.end() ? nullptr : &*found;
}

bool Stays(const GroupNode& node) {
  return node.state == State::kUp || node.state == State::kDisconnected;
}

std::size_t WantedVoters(const std::vector<GroupNode>& nodes) {
  std::size_t staying = 0;
  std::set<std::string> zones;
  for (const GroupNode& node : nodes) {
    if (!Stays(node)) continue;
    ++staying;
    if (!node.zone.empty()) zones.insert(node.zone);
  }
  if (staying >= 7 || zones.size() >= 5) return 5;
  return staying >= 3 ? 3 : 1;
}

// The group's peers, classified by their role and the state of their node.
struct PeerClasses {
  std::vector<PeerId> voters = {};           // The voters that stay.
  std::vector<PeerId> down = {};             // The voters on nodes that are down.
  std::vector<PeerId> decommissioning = {};  // The voters on nodes that are being removed.
  // The learners that can be promoted, ordered by disk health and then by whether their zone lacks
  // a voter.
  std::vector<PeerId> learners = {};
};

PeerClasses ClassifyPeers(const store::Region& group, const std::vector<GroupNode>& nodes) {
  PeerClasses classes;
  std::set<std::string> zones;
  std::vector<std::pair<PeerId, std::string>> learners;
  for (const store::Peer& peer : group.peers) {
    const GroupNode& node = *Find(nodes, peer.store);
    if (peer.role != store::PeerRole::kVoter) {
      if (node.state == State::kUp) learners.emplace_back(peer.id, node.zone);
    } else if (Stays(node)) {
      classes.voters.push_back(peer.id);
      zones.insert(node.zone);
    } else {
      (node.state == State::kDown ? classes.down : classes.decommissioning).push_back(peer.id);
    }
  }
  std::ranges::stable_partition(
      learners, [&](const auto& learner) { return zones.insert(learner.second).second; });
  for (const auto& [id, zone] : learners) classes.learners.push_back(id);
  const auto is_healthy = [&](PeerId id) {
    const GroupNode& node = *Find(nodes, group.FindPeer(id)->store);
    return node.state == State::kUp && !node.has_unhealthy_disk;
  };
  std::ranges::stable_partition(classes.voters, is_healthy);
  std::ranges::stable_partition(classes.learners, is_healthy);
  return classes;
}

}  // namespace

std::optional<GroupStep> NextGroupStep(const store::Region& group, PeerId leader,
                                       const std::vector<GroupNode>& nodes) {
  if (group.joint) return std::nullopt;
  for (const store::Peer& peer : group.peers) {
    if (Find(nodes, peer.store) == nullptr)
      return GroupStep{.changes = {{StepKind::kRemove, {peer.id}}}};
  }
  for (const GroupNode& node : nodes) {
    if (node.state != State::kUp || group.PeerOn(node.store) != nullptr) continue;
    return GroupStep{.changes = {{StepKind::kAddLearner, {.id = {}, .store = node.store}}}};
  }
  const PeerClasses classes = ClassifyPeers(group, nodes);
  const std::size_t wanted = WantedVoters(nodes);
  const std::size_t missing = wanted - std::min(wanted, classes.voters.size());
  if (classes.learners.size() < missing) return std::nullopt;
  GroupStep step;
  for (std::size_t i = 0; i < missing; ++i) {
    step.changes.push_back({StepKind::kPromote, {classes.learners[i]}});
  }
  std::vector<PeerId> to_demote = classes.decommissioning;
  const auto replaced = static_cast<std::ptrdiff_t>(std::min(missing, classes.down.size()));
  to_demote.insert(to_demote.end(), classes.down.begin(), classes.down.begin() + replaced);
  for (const PeerId peer : to_demote) {
    if (peer == leader) {
      // The leader must transfer leadership before it is demoted. If no other voter stays, a
      // learner is promoted first.
      if (!classes.voters.empty()) return GroupStep{.leader = classes.voters.front()};
      continue;
    }
    step.changes.push_back({StepKind::kDemote, {peer}});
  }
  if (step.changes.empty()) return std::nullopt;
  return step;
}

}  // namespace rutile::schedule
