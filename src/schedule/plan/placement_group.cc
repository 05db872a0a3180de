#include "schedule/plan/placement_group.h"

#include <algorithm>
#include <cstddef>
#include <set>
#include <tuple>
#include <utility>

#include "schedule/plan/bound_policy.h"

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

std::size_t WantedVoters(const std::vector<GroupNode>& nodes, const std::string& widest_label) {
  std::size_t staying = 0;
  std::set<std::string> domains;
  for (const GroupNode& node : nodes) {
    if (!Stays(node)) continue;
    ++staying;
    if (node.labels.contains(widest_label)) domains.insert(node.labels.at(widest_label));
  }
  if (staying >= 7 || domains.size() >= 5) return 5;
  return staying >= 3 ? 3 : 1;
}

ClusterView ViewOfGroup(const std::vector<GroupNode>& nodes,
                        const std::vector<std::string>& location_labels) {
  ClusterView view{.policies = {{{.count = ClusterView::Region::kMaxReplicas,
                                  .location_labels = location_labels}}}};
  for (const GroupNode& node : nodes) {
    ClusterView::Store& store = view.stores.emplace_back();
    if (!Stays(node)) store.state = ClusterView::Store::State::kDown;
    // A node that is reserved for some data can vote like any other.
    for (const std::string& key : location_labels) {
      if (node.labels.contains(key)) store.labels[key] = node.labels.at(key);
    }
  }
  return view;
}

// Chooses the voters of placement's group among the nodes that stay, by their indexes.
class VoterChoice {
 public:
  using Voters = std::vector<ClusterView::StoreIndex>;

  VoterChoice(const store::Region& group, PeerId leader, const std::vector<GroupNode>& nodes,
              const std::vector<std::string>& location_labels)
      : nodes_(nodes), view_(ViewOfGroup(nodes, location_labels)) {
    for (const store::Peer& peer : group.peers) {
      const GroupNode* const node = Find(nodes, peer.store);
      const auto index = static_cast<ClusterView::StoreIndex>(node - nodes.data());
      if (peer.role != store::PeerRole::kVoter) {
        if (node->state == State::kUp) learners_.push_back(index);
      } else if (Stays(*node)) {
        voters_.insert(peer.id == leader ? voters_.begin() : voters_.end(), index);
        may_rearrange_ &= node->state == State::kUp && !node->has_missed_heartbeats;
      } else if (node->state == State::kDown) {
        ++down_voters_;
      }
    }
  }

  // Returns fewer than `wanted` voters only if they survive more, and none if learners are lacking.
  Voters Choose(std::size_t wanted) const {
    const std::size_t count =
        std::max(wanted, voters_.size() + std::min(down_voters_, learners_.size()));
    if (voters_.size() + learners_.size() < count) return {};
    Voters best = Extend(voters_, count);
    for (const std::size_t size : {count, std::size_t{5}, std::size_t{3}}) {
      if (size > std::min(count, ClusterView::Region::kMaxReplicas)) continue;
      if (!may_rearrange_ && size < voters_.size()) continue;
      const Voters other = Extend(may_rearrange_ ? Voters() : voters_, size);
      if (size == count ? Score(other) > Score(best) : Survived(other) > Survived(best))
        best = other;
    }
    const bool keeps_size = best.size() == voters_.size() && best != voters_;
    return keeps_size && Score(best) <= Score(voters_) ? voters_ : best;
  }

  std::size_t Survived(const Voters& voters) const { return policy_.CountSurvivedLevels(voters); }

 private:
  // Every node suits the group's one rule, so only this part of the Fit can differ.
  double Score(const Voters& voters) const { return policy_.IsolationOf(voters); }

  // Adds the best nodes one by one. Among equals, it prefers the leader and then the other voters.
  Voters Extend(Voters chosen, std::size_t count) const {
    while (chosen.size() < count) {
      Voters best;
      std::tuple<bool, double> best_rank = {false, -1};
      for (const Voters* candidates : {&voters_, &learners_}) {
        for (const ClusterView::StoreIndex index : *candidates) {
          if (std::ranges::count(chosen, index) > 0) continue;
          Voters next = chosen;
          next.push_back(index);
          const bool is_fit = candidates == &voters_ || !nodes_[index].has_unhealthy_disk;
          // The first voter has no pair yet, and is most useful if its location is known.
          const auto known = static_cast<double>(view_.stores[index].labels.size());
          const std::tuple rank(is_fit, chosen.empty() ? known : Score(next));
          if (rank <= best_rank) continue;
          best = std::move(next);
          best_rank = rank;
        }
      }
      chosen = std::move(best);
    }
    return chosen;
  }

  const std::vector<GroupNode>& nodes_;
  const ClusterView view_;
  const BoundPolicy policy_{view_.policies.front(), view_.stores};
  Voters voters_;  // The voters that stay, starting with the leader.
  Voters learners_;
  std::size_t down_voters_ = 0;
  bool may_rearrange_ = true;  // A voter gives way to a better one only while all are running.
};

// Returns the step after which the nodes with the indexes `chosen` are the voters that stay.
GroupStep StepToVoters(const store::Region& group, PeerId leader,
                       const std::vector<GroupNode>& nodes, const VoterChoice::Voters& chosen,
                       bool drops_down_voters) {
  GroupStep step;
  std::set<StoreId> kept;
  const GroupNode* successor = nullptr;
  const auto rank = [](const GroupNode& node) {
    return std::tuple(node.state, node.has_missed_heartbeats, node.has_unhealthy_disk,
                      node.avoids_leading);
  };
  for (const ClusterView::StoreIndex index : chosen) {
    const GroupNode& node = nodes[index];
    const store::Peer& peer = *group.PeerOn(node.store);
    kept.insert(node.store);
    if (peer.role != store::PeerRole::kVoter) {
      step.changes.push_back({StepKind::kPromote, {peer.id}});
    } else if (successor == nullptr || rank(node) < rank(*successor)) {
      successor = &node;
    }
  }
  auto replaceable = drops_down_voters ? std::ssize(group.peers) : std::ssize(step.changes);
  for (const store::Peer& peer : group.peers) {
    if (peer.role != store::PeerRole::kVoter || kept.contains(peer.store)) continue;
    if (Find(nodes, peer.store)->state == State::kDown && --replaceable < 0) continue;
    // The leader must transfer leadership before it is demoted. If no other voter stays, a learner
    // is promoted first.
    if (peer.id != leader) {
      step.changes.push_back({StepKind::kDemote, {peer.id}});
    } else if (successor != nullptr) {
      return {.leader = group.PeerOn(successor->store)->id};
    }
  }
  return step;
}

}  // namespace

std::optional<GroupStep> NextGroupStep(const store::Region& group, PeerId leader,
                                       const std::vector<GroupNode>& nodes,
                                       const std::vector<std::string>& location_labels) {
  if (group.joint) return std::nullopt;
  for (const store::Peer& peer : group.peers) {
    if (Find(nodes, peer.store) == nullptr)
      return GroupStep{.changes = {{StepKind::kRemove, {peer.id}}}};
  }
  for (const GroupNode& node : nodes) {
    if (node.state != State::kUp || group.PeerOn(node.store) != nullptr) continue;
    return GroupStep{.changes = {{StepKind::kAddLearner, {.id = {}, .store = node.store}}}};
  }
  const VoterChoice choice(group, leader, nodes, location_labels);
  const VoterChoice::Voters chosen =
      choice.Choose(WantedVoters(nodes, location_labels.empty() ? "" : location_labels.front()));
  if (chosen.empty()) return std::nullopt;
  // Voters that are down would count against a majority when a domain is lost.
  GroupStep step = StepToVoters(group, leader, nodes, chosen, choice.Survived(chosen) > 0);
  if (step == GroupStep()) return std::nullopt;
  return step;
}

}  // namespace rutile::schedule
