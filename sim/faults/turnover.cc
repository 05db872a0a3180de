#include "sim/faults/turnover.h"

#include <fmt/core.h>

#include <algorithm>
#include <memory>
#include <utility>

#include "sim/cluster/random_delay.h"

namespace rutile::sim {
namespace {

using placement::StoreState;

constexpr Duration kReconcileInterval = Milliseconds(500);

}  // namespace

Turnover::Turnover(World& world, Cluster& cluster, const Options& options, std::uint64_t seed)
    : world_(world), cluster_(cluster), options_(options), random_(seed ^ 0x7042u) {}

void Turnover::Start(Duration span) {
  const auto random_time = [&](Duration from, Duration to) {
    return from + RandomDelay(random_, to - from);
  };
  const std::size_t founders = cluster_.founders();
  drained_node_ = random_.Below(founders);
  const std::size_t leaves =
      (drained_node_ + 1 + random_.Below(std::max<std::size_t>(founders, 2) - 1)) % founders;
  if (options_.joins) {
    for (std::size_t i = founders; i < cluster_.size(); ++i) {
      world_.After(random_time(Duration(), span / 2), [this, i] { cluster_.Join(i); });
    }
  }
  if (options_.drains) {
    const Duration begin = random_time(Duration(), span);
    world_.After(begin, [this] { wanted_[drained_node_] = StoreState::kDraining; });
    world_.After(random_time(begin, span),
                 [this] { wanted_[drained_node_] = StoreState::kServing; });
  }
  if (options_.leaves) {
    world_.After(random_time(span / 4, span),
                 [this, leaves] { wanted_[leaves] = StoreState::kDecommissioning; });
  }
  Reconcile();
}

void Turnover::Stop() {
  if (wanted_.contains(drained_node_)) wanted_[drained_node_] = StoreState::kServing;
}

void Turnover::Tombstone(const std::set<std::size_t>& nodes) {
  for (const std::size_t node : nodes) {
    if (!cluster_.is_up(node)) wanted_[node] = StoreState::kTombstone;
  }
}

StoreState Turnover::StateOf(std::size_t node) const {
  if (cluster_.was_removed(node)) return StoreState::kTombstone;
  const placement::Placement* const placement = cluster_.AnyPlacement();
  return placement == nullptr ? StoreState::kServing
                              : placement->View()->StateOf(cluster_.store(node));
}

void Turnover::Reconcile() {
  for (const auto& [node, wanted] : wanted_) {
    const StoreState state = StateOf(node);
    if (state == wanted || state == StoreState::kTombstone) continue;
    placement::Placement* const placement = cluster_.AnyPlacement();
    if (placement == nullptr) break;
    placement->Execute(placement::SetStoreState{.store = cluster_.store(node), .state = wanted},
                       [](const Result<std::string>&) {});
  }
  world_.After(kReconcileInterval, [this] { Reconcile(); });
}

std::set<std::size_t> Turnover::NonMembers() const {
  std::set<std::size_t> away;
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (!cluster_.has_joined(i) || StateOf(i) == StoreState::kTombstone) away.insert(i);
  }
  return away;
}

std::string Turnover::DescribePending() const {
  for (std::size_t i = cluster_.founders(); options_.joins && i < cluster_.size(); ++i) {
    if (!cluster_.has_joined(i)) return fmt::format("node {} has not joined", i + 1);
  }
  for (const auto& [node, wanted] : wanted_) {
    const StoreState state = StateOf(node);
    const StoreState end = wanted == StoreState::kDecommissioning ? StoreState::kTombstone : wanted;
    if (state == end) continue;
    return fmt::format("node {} is in state {}, not {}", node + 1, static_cast<int>(state),
                       static_cast<int>(end));
  }
  return {};
}

}  // namespace rutile::sim
