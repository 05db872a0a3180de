#include "sim/faults/turnover.h"

#include <fmt/core.h>

#include <algorithm>
#include <memory>
#include <utility>

namespace rutile::sim {
namespace {

using placement::StoreState;

constexpr Duration kInsistEvery = Milliseconds(500);

}  // namespace

Turnover::Turnover(World& world, Cluster& cluster, const Options& options, std::uint64_t seed)
    : world_(world), cluster_(cluster), options_(options), random_(seed ^ 0x7042u) {}

void Turnover::Start(Duration span) {
  const auto some_time = [&](Duration from, Duration to) {
    return from + Duration(static_cast<Duration::rep>(
                      random_.Below(static_cast<std::uint64_t>((to - from).count()) + 1)));
  };
  const std::size_t founders = cluster_.founders();
  drains_ = random_.Below(founders);
  const std::size_t leaves =
      (drains_ + 1 + random_.Below(std::max<std::size_t>(founders, 2) - 1)) % founders;
  if (options_.joins) {
    for (std::size_t i = founders; i < cluster_.size(); ++i) {
      world_.After(some_time(Duration(), span / 2), [this, i] { cluster_.Join(i); });
    }
  }
  if (options_.drains) {
    const Duration begin = some_time(Duration(), span);
    world_.After(begin, [this] { wanted_[drains_] = StoreState::kDraining; });
    world_.After(some_time(begin, span), [this] { wanted_[drains_] = StoreState::kServing; });
  }
  if (options_.leaves) {
    world_.After(some_time(span / 4, span),
                 [this, leaves] { wanted_[leaves] = StoreState::kLeaving; });
  }
  Insist();
}

void Turnover::Stop() {
  if (wanted_.contains(drains_)) wanted_[drains_] = StoreState::kServing;
}

void Turnover::GiveUp(const std::set<std::size_t>& nodes) {
  for (const std::size_t node : nodes) {
    if (!cluster_.is_up(node)) wanted_[node] = StoreState::kGone;
  }
}

StoreState Turnover::StateOf(std::size_t node) const {
  if (cluster_.was_removed(node)) return StoreState::kGone;
  const placement::Placement* const placement = cluster_.AnyPlacement();
  return placement == nullptr ? StoreState::kServing
                              : placement->View()->StateOf(cluster_.store(node));
}

void Turnover::Insist() {
  for (const auto& [node, wanted] : wanted_) {
    const StoreState state = StateOf(node);
    if (state == wanted || state == StoreState::kGone) continue;
    placement::Placement* const placement = cluster_.AnyPlacement();
    if (placement == nullptr) break;
    placement->Execute(placement::SetStoreState{.store = cluster_.store(node), .state = wanted},
                       [](const Result<std::string>&) {});
  }
  world_.After(kInsistEvery, [this] { Insist(); });
}

std::set<std::size_t> Turnover::Away() const {
  std::set<std::size_t> away;
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (!cluster_.has_joined(i) || StateOf(i) == StoreState::kGone) away.insert(i);
  }
  return away;
}

std::string Turnover::Missing() const {
  for (std::size_t i = cluster_.founders(); options_.joins && i < cluster_.size(); ++i) {
    if (!cluster_.has_joined(i)) return fmt::format("node {} has not joined", i + 1);
  }
  for (const auto& [node, wanted] : wanted_) {
    const StoreState state = StateOf(node);
    const StoreState end = wanted == StoreState::kLeaving ? StoreState::kGone : wanted;
    if (state == end) continue;
    return fmt::format("node {} is in state {}, not {}", node + 1, static_cast<int>(state),
                       static_cast<int>(end));
  }
  return {};
}

}  // namespace rutile::sim
