#include "sim/checkers/health_checker.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "base/printable.h"
#include "node/health/health_monitor.h"
#include "store/store.h"
#include "store/store_watcher.h"

namespace rutile::sim {
namespace {

constexpr Duration kHealthCheckInterval = Milliseconds(250);
constexpr char kNoPlacementLeader[] = "placement has no leader";

std::string NoLeaderFor(const std::string& key) {
  return "the key \"" + Printable(key) + "\" has no leader";
}

std::string TooFewReplicasOf(RegionId region) {
  return "region " + ToString(region) + " has too few working replicas";
}

std::string NodeLabel(std::size_t node) { return fmt::format("node {}", node + 1); }

// Returns the first key that none of the leaders serves.
std::optional<std::string> FirstKeyWithoutLeader(std::vector<store::LeaseState> leaders) {
  std::ranges::sort(leaders, {},
                    [](const store::LeaseState& state) { return state.region->start_key; });
  std::string covered;
  for (const store::LeaseState& state : leaders) {
    const store::Region& region = *state.region;
    if (region.id == store::kPlacementRegion) continue;
    if (region.start_key > covered) break;
    if (region.end_key.empty()) return std::nullopt;
    covered = std::max(covered, region.end_key);
  }
  return covered;
}

}  // namespace

// Reports the elections and membership changes of one process's leaders. Only that process's store
// calls it.
class HealthChecker::ElectionWatcher final : public store::StoreWatcher {
 public:
  ElectionWatcher(HealthChecker& checker, const store::Store& store)
      : checker_(checker), store_(store) {}

  void OnRegionChanged(RegionId region) override {
    const std::optional<store::LeaseState> state = store_.GetLeaseState(region);
    if (state && state->is_leader) checker_.OnLeader(*state->region);
  }

 private:
  HealthChecker& checker_;
  const store::Store& store_;
};

HealthChecker::HealthChecker(World& world, Cluster& cluster, Report report)
    : world_(world),
      cluster_(cluster),
      report_(report != nullptr ? std::move(report) : [&cluster](std::size_t node) {
        return cluster.node(node)->health().Evaluate();
      }) {}

void HealthChecker::Start() {
  Poll();
  world_.After(kHealthCheckInterval, [this] { Start(); });
}

void HealthChecker::WatchElections() {
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (!cluster_.is_up(i)) continue;
    std::shared_ptr<ElectionWatcher>& watcher = watchers_[{i, cluster_.machine(i).boots()}];
    if (watcher != nullptr) continue;
    watcher = std::make_shared<ElectionWatcher>(*this, cluster_.node(i)->store());
    cluster_.node(i)->store().Watch(watcher);
  }
}

void HealthChecker::OnLeader(const store::Region& region) {
  if (region.id == store::kPlacementRegion) {
    defects_.erase(kNoPlacementLeader);
  } else if (leaderless_key_ && region.Contains(*leaderless_key_)) {
    defects_.erase(NoLeaderFor(*leaderless_key_));
  }
  const placement::Placement* placement = cluster_.AnyPlacement();
  if (placement != nullptr &&
      node::RegionLayout::Of(region, {}).voters.size() >= placement->replicas()) {
    defects_.erase(TooFewReplicasOf(region.id));
  }
}

void HealthChecker::Poll() {
  WatchElections();
  const Defects found = FindDefects();
  std::erase_if(defects_, [&](const auto& known) { return !found.contains(known.first); });
  Onset now{.in_world = world_.Now()};
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    now.on_machines.push_back(cluster_.machine(i).clock().Now());
  }
  for (const std::string& defect : found) defects_.try_emplace(defect, now);
  if (defects_.empty() || !problems_.empty()) return;
  const auto& [defect, onset] = *std::ranges::min_element(
      defects_, {}, [](const auto& known) { return known.second.in_world; });
  if (now.in_world - onset.in_world <= kMaxDelay) return;
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    const bool had_time = now.on_machines[i] - onset.on_machines[i] > kMaxDelay;
    if (!cluster_.is_up(i) || !had_time || ReportedProblem(i)) continue;
    problems_.push_back("at " + std::to_string(ToSeconds(now.in_world)) + " s: " + NodeLabel(i) +
                        " reports a healthy cluster, although since " +
                        std::to_string(ToSeconds(onset.in_world)) + " s " + defect);
  }
}

void HealthChecker::AwaitAgreement(Duration limit) {
  for (const Duration end = world_.Now() + limit; problems_.empty();) {
    const bool is_healthy = FindDefects().empty();
    std::string disagreement;
    for (std::size_t i = 0; i < cluster_.size(); ++i) {
      if (!cluster_.is_up(i) || !IsMember(i)) continue;
      const std::optional<std::string> reported = ReportedProblem(i);
      if (reported.has_value() != is_healthy) continue;
      disagreement = NodeLabel(i) + " reports " + reported.value_or("a healthy cluster");
    }
    if (disagreement.empty()) return;
    if (world_.Now() > end) {
      problems_.push_back(std::string("all faults are over and the cluster is ") +
                          (is_healthy ? "healthy" : "not healthy") + ", but " + disagreement);
    }
    world_.RunFor(kHealthCheckInterval);
  }
}

std::optional<std::string> HealthChecker::ReportedProblem(std::size_t node) const {
  for (const auto& [problem, name] : report_(node).problems) {
    if (problem.severity == Problem::Severity::kWarning) continue;
    if (problem.kind != node::problem_kind::kClockOff) return problem.what;
  }
  return std::nullopt;
}

bool HealthChecker::IsMember(std::size_t node) {
  if (!cluster_.has_joined(node) || cluster_.was_removed(node)) return false;
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (cluster_.is_up(i) && cluster_.node(i)->placement().View()->StateOf(cluster_.store(node)) ==
                                 placement::StoreState::kTombstone) {
      return false;
    }
  }
  return true;
}

// Returns the lease state of each region's leader with the highest term.
std::vector<store::LeaseState> HealthChecker::FindLeaders() {
  std::map<RegionId, store::LeaseState> newest;
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (!cluster_.is_up(i)) continue;
    for (store::LeaseState& state : cluster_.node(i)->store().ListLeaseStates()) {
      if (!state.is_leader) continue;
      store::LeaseState& known = newest[state.region->id];
      if (known.term < state.term) known = std::move(state);
    }
  }
  std::vector<store::LeaseState> leaders;
  leaders.reserve(newest.size());
  for (auto& [id, state] : newest) leaders.push_back(std::move(state));
  return leaders;
}

HealthChecker::Defects HealthChecker::FindDefects() {
  Defects defects;
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (!IsMember(i)) continue;
    if (!cluster_.is_up(i)) {
      // The count tells two outages apart, even if no poll saw the node up between them.
      defects.insert(fmt::format("{} is down after run {}", NodeLabel(i), cluster_.times_up(i)));
      continue;
    }
    const store::Store& store = cluster_.node(i)->store();
    if (store.disk().rejects_growth()) defects.insert(NodeLabel(i) + " has a full disk");
    if (!store.damage().empty()) defects.insert(NodeLabel(i) + " has damaged data");
  }
  const placement::Placement* placement = cluster_.AnyPlacement();
  if (placement == nullptr || !placement->IsLeader()) {
    defects.insert(kNoPlacementLeader);
  }
  if (placement == nullptr) return defects;

  const std::vector<store::LeaseState> leaders = FindLeaders();
  leaderless_key_ = FirstKeyWithoutLeader(leaders);
  if (leaderless_key_) defects.insert(NoLeaderFor(*leaderless_key_));
  const bool is_alone = placement->Stores(/*with_tombstones=*/true).size() == 1;
  ApplyTargets targets;
  for (const store::LeaseState& leader : leaders) {
    const bool needs_one = is_alone || leader.region->id == store::kPlacementRegion;
    CheckReplicas(leader, needs_one ? 1 : placement->replicas(), &targets, &defects);
  }
  apply_targets_ = std::move(targets);
  return defects;
}

void HealthChecker::CheckReplicas(const store::LeaseState& leader, std::uint64_t wanted,
                                  ApplyTargets* targets, Defects* defects) {
  const store::Region& region = *leader.region;
  std::uint64_t voters = 0;
  std::uint64_t working = 0;
  std::uint64_t ended_runs = 0;  // It changes if a voter was up only between two polls.
  for (const store::Peer& peer : region.peers) {
    if (peer.role != store::PeerRole::kVoter && peer.role != store::PeerRole::kIncomingVoter)
      continue;
    ++voters;
    const std::size_t node = peer.store.value() - 1;
    if (!cluster_.is_up(node)) ended_runs += cluster_.times_up(node);
    if (!cluster_.is_up(node) || !IsMember(node)) continue;
    const std::optional<store::LeaseState> state =
        cluster_.node(node)->store().GetLeaseState(region.id);
    if (!state || state->self != peer.id || !state->has_consistent_data ||
        state->region->IsUninitialized())
      continue;
    ++working;
    const ApplyTargets::key_type key(region.id, peer.id, leader.term);
    const auto before = apply_targets_.find(key);
    const bool is_late = before != apply_targets_.end() && state->applied < before->second;
    const Index target = (*targets)[key] = is_late ? before->second : leader.applied;
    if (!is_late) continue;
    defects->insert("peer " + ToString(peer.id) + " of region " + ToString(region.id) +
                    " has not applied index " + ToString(target));
  }
  // These are separate defects, because the nodes need time to notice each of them.
  if (voters < wanted) {
    defects->insert(TooFewReplicasOf(region.id));
  } else if (working < wanted) {
    defects->insert(fmt::format("region {} has too few voters that work ({} ended runs)",
                                region.id.value(), ended_runs));
  }
}

}  // namespace rutile::sim
