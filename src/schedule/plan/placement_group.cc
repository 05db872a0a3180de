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
  return node.state == State::kUp || node.state == State::kSilent;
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

// The group's peers by what their nodes are.
struct Sides {
  std::vector<PeerId> voters = {};  // That stay.
  std::vector<PeerId> dead = {};    // Other voters.
  std::vector<PeerId> leaving = {};
  std::vector<PeerId> learners = {};  // That may vote, those in zones without a voter first.
};

Sides SidesOf(const store::Region& group, const std::vector<GroupNode>& nodes) {
  Sides sides;
  std::set<std::string> zones;
  std::vector<std::pair<PeerId, std::string>> learners;
  for (const store::Peer& peer : group.peers) {
    const GroupNode& node = *Find(nodes, peer.store);
    if (peer.role != store::PeerRole::kVoter) {
      if (node.state == State::kUp) learners.emplace_back(peer.id, node.zone);
    } else if (Stays(node)) {
      sides.voters.push_back(peer.id);
      zones.insert(node.zone);
    } else {
      (node.state == State::kDead ? sides.dead : sides.leaving).push_back(peer.id);
    }
  }
  std::ranges::stable_partition(
      learners, [&](const auto& learner) { return zones.insert(learner.second).second; });
  for (const auto& [id, zone] : learners) sides.learners.push_back(id);
  const auto is_fit = [&](PeerId id) {
    const GroupNode& node = *Find(nodes, group.FindPeer(id)->store);
    return node.state == State::kUp && !node.has_unhealthy_disk;
  };
  std::ranges::stable_partition(sides.voters, is_fit);
  std::ranges::stable_partition(sides.learners, is_fit);
  return sides;
}

}  // namespace

std::optional<GroupStep> NextGroupStep(const store::Region& group, PeerId leader,
                                       const std::vector<GroupNode>& nodes) {
  if (group.joint) return std::nullopt;
  for (const store::Peer& peer : group.peers) {
    if (Find(nodes, peer.store) == nullptr)
      return GroupStep{.steps = {{StepKind::kRemove, {peer.id}}}};
  }
  for (const GroupNode& node : nodes) {
    if (node.state != State::kUp || group.PeerOn(node.store) != nullptr) continue;
    return GroupStep{.steps = {{StepKind::kAddLearner, {.id = {}, .store = node.store}}}};
  }
  const Sides sides = SidesOf(group, nodes);
  const std::size_t wanted = WantedVoters(nodes);
  const std::size_t missing = wanted - std::min(wanted, sides.voters.size());
  if (sides.learners.size() < missing) return std::nullopt;
  GroupStep step;
  for (std::size_t i = 0; i < missing; ++i) {
    step.steps.push_back({StepKind::kPromote, {sides.learners[i]}});
  }
  std::vector<PeerId> going = sides.leaving;
  const auto replaced = static_cast<std::ptrdiff_t>(std::min(missing, sides.dead.size()));
  going.insert(going.end(), sides.dead.begin(), sides.dead.begin() + replaced);
  for (const PeerId peer : going) {
    if (peer == leader) {
      // Someone else has to lead first; if nobody else votes, a learner has to be one.
      if (!sides.voters.empty()) return GroupStep{.leader = sides.voters.front()};
      continue;
    }
    step.steps.push_back({StepKind::kDemote, {peer}});
  }
  if (step.steps.empty()) return std::nullopt;
  return step;
}

}  // namespace rutile::schedule
