#include "schedule/plan/placement_group.h"

#include <algorithm>
#include <cstddef>
#include <deque>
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

std::size_t WantedVoters(const std::vector<GroupNode>& nodes,
                         const placement::FailureDomains& domains) {
  const auto staying = std::ranges::count_if(nodes, Stays);
  const auto has_five_domains = [&nodes](const placement::FailureDomains::Hierarchy& labels) {
    std::set<std::string> values;
    for (const GroupNode& node : nodes) {
      if (Stays(node) && node.labels.contains(labels.front()))
        values.insert(node.labels.at(labels.front()));
    }
    return values.size() >= 5;
  };
  if (staying >= 7 || std::ranges::any_of(domains.hierarchies, has_five_domains)) return 5;
  return staying >= 3 ? 3 : 1;
}

// Rates sets of nodes, given by their indexes, as the voters of placement's group.
class VoterRating {
 public:
  using Voters = std::vector<ClusterView::StoreIndex>;
  // The isolation over all hierarchies, and then the affinity to the data.
  using Score = std::pair<double, std::size_t>;

  VoterRating(const std::vector<GroupNode>& nodes, const placement::FailureDomains& domains)
      : affinity_(nodes.size()), known_labels_(nodes.size()) {
    for (const placement::FailureDomains::Hierarchy& labels : domains.hierarchies) {
      std::vector<ClusterView::Store> stores(nodes.size());
      for (std::size_t i = 0; i < nodes.size(); ++i) {
        if (!Stays(nodes[i])) stores[i].state = ClusterView::Store::State::kDown;
        // A node that is reserved for some data can vote like any other.
        for (const std::string& key : labels) {
          if (nodes[i].labels.contains(key)) stores[i].labels[key] = nodes[i].labels.at(key);
        }
        known_labels_[i] += stores[i].labels.size();
      }
      bound_.emplace_back(
          policies_.emplace_back(placement::Policy{
              {.count = ClusterView::Region::kMaxReplicas, .location_labels = labels}}),
          stores);
    }
    for (const placement::ReplicaRule& rule : domains.general) {
      if (rule.role == placement::ReplicaRule::Role::kLearner) continue;
      for (std::size_t i = 0; i < nodes.size(); ++i) {
        if (rule.Matches(nodes[i].labels)) affinity_[i] += rule.count;
      }
    }
  }

  // A single voter has no pair yet, and is most useful if its location is known.
  Score ScoreAsStart(ClusterView::StoreIndex node) const {
    return {static_cast<double>(known_labels_[node]), affinity_[node]};
  }
  Score ScoreOf(const Voters& voters) const {
    Score score;
    for (const BoundPolicy& policy : bound_) score.first += policy.ScaledIsolationOf(voters);
    for (const ClusterView::StoreIndex node : voters) score.second += affinity_[node];
    return score;
  }
  std::size_t CountSurvivedLevels(const Voters& voters) const {
    std::size_t levels = 0;
    for (const BoundPolicy& policy : bound_) levels += policy.CountSurvivedLevels(voters);
    return levels;
  }

 private:
  std::deque<placement::Policy> policies_;  // `bound_` refers to them.
  std::vector<BoundPolicy> bound_;
  // For each node, this counts the voters of the general rules that it could hold. Where no layout
  // survives every loss, as with two sites, placement then survives the same ones as the data.
  std::vector<std::size_t> affinity_;
  std::vector<std::size_t> known_labels_;
};

// Chooses the voters of placement's group among the nodes that stay, by their indexes.
class VoterChoice {
 public:
  using Voters = VoterRating::Voters;

  VoterChoice(const store::Region& group, PeerId leader, const std::vector<GroupNode>& nodes,
              const placement::FailureDomains& domains)
      : nodes_(nodes), rating_(nodes, domains) {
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

  std::size_t Survived(const Voters& voters) const { return rating_.CountSurvivedLevels(voters); }

 private:
  VoterRating::Score Score(const Voters& voters) const { return rating_.ScoreOf(voters); }

  // Adds the best nodes one by one. Among equals, it prefers the leader and then the other voters.
  Voters Extend(Voters chosen, std::size_t count) const {
    while (chosen.size() < count) {
      Voters best;
      std::tuple<bool, VoterRating::Score> best_rank = {false, {-1, 0}};
      for (const Voters* candidates : {&voters_, &learners_}) {
        for (const ClusterView::StoreIndex index : *candidates) {
          if (std::ranges::count(chosen, index) > 0) continue;
          Voters next = chosen;
          next.push_back(index);
          const bool is_fit = candidates == &voters_ || !nodes_[index].has_unhealthy_disk;
          const std::tuple rank(is_fit, chosen.empty() ? rating_.ScoreAsStart(index) : Score(next));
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
  const VoterRating rating_;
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
                                       const placement::FailureDomains& domains) {
  if (group.joint) return std::nullopt;
  for (const store::Peer& peer : group.peers) {
    if (Find(nodes, peer.store) == nullptr)
      return GroupStep{.changes = {{StepKind::kRemove, {peer.id}}}};
  }
  for (const GroupNode& node : nodes) {
    if (node.state != State::kUp || group.PeerOn(node.store) != nullptr) continue;
    return GroupStep{.changes = {{StepKind::kAddLearner, {.id = {}, .store = node.store}}}};
  }
  const VoterChoice choice(group, leader, nodes, domains);
  const VoterChoice::Voters chosen = choice.Choose(WantedVoters(nodes, domains));
  if (chosen.empty()) return std::nullopt;
  // Voters that are down would count against a majority when a domain is lost.
  GroupStep step = StepToVoters(group, leader, nodes, chosen, choice.Survived(chosen) > 0);
  if (step == GroupStep()) return std::nullopt;
  return step;
}

}  // namespace rutile::schedule
