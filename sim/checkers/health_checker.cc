#include "sim/checkers/health_checker.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "base/printable.h"
#include "node/health/health_monitor.h"

namespace rutile::sim {
namespace {

constexpr Duration kJudgeHealthEvery = Milliseconds(250);

std::string NodeLabel(std::size_t node) { return fmt::format("node {}", node + 1); }

// Returns the first key that none of the leaders serves.
std::optional<std::string> FirstKeyWithoutLeader(std::vector<store::GateState> leaders) {
  std::ranges::sort(leaders, {},
                    [](const store::GateState& gate) { return gate.region->start_key; });
  std::string covered;
  for (const store::GateState& gate : leaders) {
    const store::Region& region = *gate.region;
    if (region.id == store::kPlacementRegion) continue;
    if (region.start_key > covered) break;
    if (region.end_key.empty()) return std::nullopt;
    covered = std::max(covered, region.end_key);
  }
  return covered;
}

}  // namespace

HealthJudge::HealthJudge(World& world, Cluster& cluster, Report report)
    : world_(world),
      cluster_(cluster),
      report_(report != nullptr ? std::move(report) : [&cluster](std::size_t node) {
        return cluster.node(node)->health().Evaluate();
      }) {}

void HealthJudge::Start() {
  Look();
  world_.After(kJudgeHealthEvery, [this] { Start(); });
}

void HealthJudge::Look() {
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
    if (!cluster_.is_up(i) || !had_time || ComplaintOf(i)) continue;
    problems_.push_back("at " + std::to_string(ToSeconds(now.in_world)) + " s: " + NodeLabel(i) +
                        " reports a healthy cluster, although since " +
                        std::to_string(ToSeconds(onset.in_world)) + " s " + defect);
  }
}

void HealthJudge::AwaitAgreement(Duration limit) {
  for (const Duration end = world_.Now() + limit; problems_.empty();) {
    const bool is_healthy = FindDefects().empty();
    std::string disagreement;
    for (std::size_t i = 0; i < cluster_.size(); ++i) {
      if (!cluster_.is_up(i) || !IsMember(i)) continue;
      const std::optional<std::string> complaint = ComplaintOf(i);
      if (complaint.has_value() != is_healthy) continue;
      disagreement = NodeLabel(i) + " reports " + complaint.value_or("a healthy cluster");
    }
    if (disagreement.empty()) return;
    if (world_.Now() > end) {
      problems_.push_back(std::string("all faults are over and the cluster is ") +
                          (is_healthy ? "healthy" : "not healthy") + ", but " + disagreement);
    }
    world_.RunFor(kJudgeHealthEvery);
  }
}

std::optional<std::string> HealthJudge::ComplaintOf(std::size_t node) const {
  for (const auto& [problem, name] : report_(node).problems) {
    if (problem.severity == Problem::Severity::kWarning) continue;
    if (problem.kind != node::problem_kind::kClockOff) return problem.what;
  }
  return std::nullopt;
}

bool HealthJudge::IsMember(std::size_t node) {
  if (!cluster_.has_joined(node) || cluster_.was_removed(node)) return false;
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (cluster_.is_up(i) && cluster_.node(i)->placement().View()->StateOf(cluster_.store(node)) ==
                                 placement::StoreState::kGone) {
      return false;
    }
  }
  return true;
}

// Returns the gate of each region's leader with the highest term.
std::vector<store::GateState> HealthJudge::FindLeaders() {
  std::map<RegionId, store::GateState> newest;
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (!cluster_.is_up(i)) continue;
    for (store::GateState& gate : cluster_.node(i)->store().Gates()) {
      if (!gate.is_leader) continue;
      store::GateState& known = newest[gate.region->id];
      if (known.term < gate.term) known = std::move(gate);
    }
  }
  std::vector<store::GateState> leaders;
  leaders.reserve(newest.size());
  for (auto& [id, gate] : newest) leaders.push_back(std::move(gate));
  return leaders;
}

HealthJudge::Defects HealthJudge::FindDefects() {
  Defects defects;
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (!IsMember(i)) continue;
    if (!cluster_.is_up(i)) {
      defects.insert(NodeLabel(i) + " is down");
      continue;
    }
    const store::Store& store = cluster_.node(i)->store();
    if (store.disk().refuses_growth()) defects.insert(NodeLabel(i) + " has a full disk");
    if (!store.damage().empty()) defects.insert(NodeLabel(i) + " has damaged data");
  }
  const placement::Placement* placement = cluster_.AnyPlacement();
  if (placement == nullptr || !placement->IsLeader()) defects.insert("placement has no leader");
  if (placement == nullptr) return defects;

  const std::vector<store::GateState> leaders = FindLeaders();
  if (const std::optional<std::string> key = FirstKeyWithoutLeader(leaders)) {
    defects.insert("the key \"" + Printable(*key) + "\" has no leader");
  }
  const bool is_alone = placement->Stores(/*with_gone=*/true).size() == 1;
  Goals goals;
  for (const store::GateState& leader : leaders) {
    const bool needs_one = is_alone || leader.region->id == store::kPlacementRegion;
    CheckReplicas(leader, needs_one ? 1 : placement->replicas(), &goals, &defects);
  }
  goals_ = std::move(goals);
  return defects;
}

void HealthJudge::CheckReplicas(const store::GateState& leader, std::uint64_t wanted, Goals* goals,
                                Defects* defects) {
  const store::Region& region = *leader.region;
  std::uint64_t working = 0;
  for (const store::Peer& peer : region.peers) {
    if (peer.role != store::PeerRole::kVoter && peer.role != store::PeerRole::kIncomingVoter)
      continue;
    const std::size_t node = peer.store.value() - 1;
    if (!cluster_.is_up(node) || !IsMember(node)) continue;
    const std::optional<store::GateState> gate = cluster_.node(node)->store().Gate(region.id);
    if (!gate || gate->self != peer.id || !gate->whole || gate->region->IsWaiting()) continue;
    ++working;
    const Goals::key_type key(region.id, peer.id, leader.term);
    const auto before = goals_.find(key);
    const bool is_late = before != goals_.end() && gate->applied < before->second;
    const Index goal = (*goals)[key] = is_late ? before->second : leader.applied;
    if (!is_late) continue;
    defects->insert("peer " + ToString(peer.id) + " of region " + ToString(region.id) +
                    " has not applied index " + ToString(goal));
  }
  if (working < wanted) {
    defects->insert("region " + ToString(region.id) + " has too few working replicas");
  }
}

}  // namespace rutile::sim
