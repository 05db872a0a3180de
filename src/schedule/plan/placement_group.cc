#include "schedule/plan/placement_group.h"

#include <algorithm>
#include <cstddef>
#include <deque>
#include <map>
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

using Site = std::set<std::size_t>;  // The indexes of the nodes that have one value of a label.

// Returns the sites in which the constraints of `policy` allow only a minority of its voters. The
// data survives the loss of each, so placement should too.
std::vector<Site> FindExpendableSites(const std::vector<GroupNode>& nodes,
                                      placement::Policy policy) {
  std::erase_if(
      policy, [](const auto& rule) { return rule.role == placement::ReplicaRule::Role::kLearner; });
  std::size_t voters = 0;
  std::map<std::pair<std::string, std::string>, Site> sites;
  for (const placement::ReplicaRule& rule : policy) {
    voters += rule.count;
    for (const placement::LabelConstraint& constraint : rule.constraints) {
      for (std::size_t i = 0; i < nodes.size(); ++i) {
        const auto label = nodes[i].labels.find(constraint.key);
        if (label != nodes[i].labels.end()) sites[*label].insert(i);
      }
    }
  }
  std::vector<Site> expendable;
  for (auto& [label, site] : sites) {
    std::size_t allowed = 0;
    for (const placement::ReplicaRule& rule : policy) {
      const auto suits = [&](std::size_t node) { return rule.Matches(nodes[node].labels); };
      if (std::ranges::any_of(site, suits)) allowed += rule.count;
    }
    if (2 * std::min(allowed, site.size()) < voters) expendable.push_back(std::move(site));
  }
  return expendable;
}

// Rates sets of nodes, given by their indexes, as the voters of placement's group.
class VoterRating {
 public:
  using Voters = std::vector<ClusterView::StoreIndex>;
  // Each has a measure of the hierarchies, and then the negated result of CountExcess().
  using Score = std::pair<double, std::ptrdiff_t>;
  using Survival = std::pair<std::size_t, std::ptrdiff_t>;

  VoterRating(const std::vector<GroupNode>& nodes, const placement::FailureDomains& domains)
      : expendable_(FindExpendableSites(nodes, domains.general)), known_labels_(nodes.size()) {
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
  }

  // `voters` may be the first ones of a group of `size`.
  Score ScoreOf(const Voters& voters, std::size_t size) const {
    // A single voter has no pair yet, and is most useful if its location is known.
    double isolation =
        voters.size() == 1 && size > 1 ? static_cast<double>(known_labels_[voters[0]]) : 0;
    for (const BoundPolicy& policy : bound_) isolation += policy.ScaledIsolationOf(voters);
    return {isolation, -CountExcess(voters, size)};
  }
  Survival SurvivalOf(const Voters& voters) const {
    std::size_t levels = 0;
    for (const BoundPolicy& policy : bound_) levels += policy.CountSurvivedLevels(voters);
    return {levels, -CountExcess(voters, voters.size())};
  }

 private:
  // Counts the voters by which expendable sites exceed a minority.
  std::ptrdiff_t CountExcess(const Voters& voters, std::size_t size) const {
    const auto minority = static_cast<std::ptrdiff_t>((size - 1) / 2);
    std::ptrdiff_t excess = 0;
    for (const Site& site : expendable_) {
      const auto is_there = [&site](std::size_t node) { return site.contains(node); };
      excess += std::max<std::ptrdiff_t>(std::ranges::count_if(voters, is_there) - minority, 0);
    }
    return excess;
  }

  std::deque<placement::Policy> policies_;  // `bound_` refers to them.
  std::vector<BoundPolicy> bound_;
  std::vector<Site> expendable_;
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

  VoterRating::Survival Survived(const Voters& voters) const { return rating_.SurvivalOf(voters); }

 private:
  VoterRating::Score Score(const Voters& voters) const {
    return rating_.ScoreOf(voters, voters.size());
  }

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
          const std::tuple rank(is_fit, rating_.ScoreOf(next, count));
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
  GroupStep step = StepToVoters(group, leader, nodes, chosen, choice.Survived(chosen).first > 0);
  if (step == GroupStep()) return std::nullopt;
  return step;
}

}  // namespace rutile::schedule
