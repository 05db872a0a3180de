// Runs the scheduler's planner on a model of a large cluster, without real nodes, and reports how
// much data it moves and how long planning takes.

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "bench/median.h"
#include "schedule/testing/planned_world.h"

namespace rutile::schedule {
namespace {

using State = ClusterView::Store::State;

struct Size {
  std::size_t stores = 1000;
  std::size_t regions = 1'000'000;
  std::uint64_t seed = 1;
};

constexpr std::uint32_t kRegionMib = 256;
constexpr std::size_t kMaxSteps = 1'000'000;
constexpr double kMibPerTib = 1 << 20;

// Changes a balanced cluster, and returns the minimum amount of data that must be copied as a
// result, in MiB.
using Event = std::function<double(PlannedWorld&)>;

// Returns the MiB that the empty stores need to reach their share. Each zone holds one replica of
// every region.
double MibNeededByNewStores(const ClusterView& view) {
  std::vector<double> mib(view.stores.size());
  double zone_mib = 0;
  for (const ClusterView::Region& region : view.regions) {
    for (const auto store : region.replicas()) mib[store] += region.size_mib;
    zone_mib += region.size_mib;
  }
  std::map<placement::Labels, double> capacity;
  for (const ClusterView::Store& store : view.stores) {
    capacity[store.labels] += static_cast<double>(store.capacity_mib);
  }
  double needed_mib = 0;
  for (std::size_t i = 0; i < mib.size(); ++i) {
    const ClusterView::Store& store = view.stores[i];
    // Only new stores count. The other stores were already too close to their share to justify a
    // move.
    if (mib[i] == 0)
      needed_mib += zone_mib * static_cast<double>(store.capacity_mib) / capacity[store.labels];
  }
  return needed_mib;
}

Event AddStores(std::size_t count, std::uint64_t capacity_factor = 1) {
  return [=](PlannedWorld& world) {
    for (std::size_t i = 0; i < count; ++i) {
      ClusterView::Store store = world.view.stores[i];
      store.free_mib = store.capacity_mib *= capacity_factor;
      world.view.stores.push_back(store);
    }
    return MibNeededByNewStores(world.view);
  };
}

// Makes a different set of regions hot every minute for an hour. Only leaders should move.
double MoveLoad(PlannedWorld& world) {
  SeededRandom random(world.steps);
  std::vector<ClusterView::Region>& regions = world.view.regions;
  for (int minute = 0; minute < 60; ++minute) {
    for (ClusterView::Region& region : regions) region.load = random.OneIn(1000) ? 300 : 0;
    for (int step = 0; step < 6; ++step) world.Step();
  }
  return 0;
}

Event FailStores(std::size_t count) {
  return [count](PlannedWorld& world) {
    // All failed stores are in one zone, like a rack.
    for (std::size_t i = 0; i < count; ++i) world.view.stores[3 * i].state = State::kDown;
    double lost = 0;
    for (const ClusterView::Region& region : world.view.regions) {
      for (const auto store : region.replicas()) {
        if (world.view.stores[store].state == State::kDown) lost += region.size_mib;
      }
    }
    return lost;
  };
}

// Returns the median time of one full planning pass, in milliseconds.
double PassMs(const ClusterView& view) {
  std::vector<double> times;
  for (int i = 0; i < 5; ++i) {
    const auto begin = std::chrono::steady_clock::now();
    Planner planner(view, {});
    planner.Repair();
    planner.Spread();
    planner.BalanceReplicas();
    planner.BalanceLeaders();
    times.push_back(
        std::chrono::duration<double, std::milli>(std::chrono::steady_clock::now() - begin)
            .count());
  }
  return bench::Median(times);
}

// Applies `event` to a balanced `world` and prints one table row. Returns whether all
// machine-independent goals are met.
bool Measure(const std::string& name, const Event& event, PlannedWorld world) {
  constexpr double kMaxCopyRatio = 1.1;
  world.moved_mib = 0;
  const std::size_t begin = world.steps;
  const double min_mib = event(world);
  const double pass_ms = PassMs(world.view);
  const bool converged = world.Settle(kMaxSteps);
  // Settle() adds one idle hour, which is subtracted here.
  const double hours = static_cast<double>(world.steps - begin) / 360 - 1;
  const std::size_t operator_count = world.op_count;
  for (int i = 0; i < 24; ++i) world.Settle(kMaxSteps);  // Each call covers an hour.
  const bool stays_idle = world.op_count == operator_count;
  fmt::print("| {} | {:.2f} | {} | {:.1f} | {:.0f} | {:.1f} % | {} |\n", name,
             world.moved_mib / kMibPerTib,
             min_mib > 0 ? fmt::format("{:.2f}", world.moved_mib / min_mib) : "-", hours, pass_ms,
             world.ReplicaImbalance() * 100, stays_idle ? "yes" : "no");
  std::fflush(stdout);
  if (world.CountZoneViolations() + world.CountUnderReplicated() > 0) {
    world.problems.emplace_back("regions are left without a live replica in each zone");
  }
  for (const std::string& problem : world.problems) fmt::print(stderr, "{}\n", problem);
  return converged && stays_idle && world.problems.empty() &&
         world.moved_mib <= kMaxCopyRatio * min_mib;
}

int Run(const Size& size) {
  fmt::print("{} nodes in three zones, {} regions of about {} MiB, seed {}\n\n", size.stores,
             size.regions, kRegionMib, size.seed);
  PlannedWorld world(size.seed, size.stores, size.regions, kRegionMib);
  if (!world.Settle(kMaxSteps)) return 1;
  fmt::print(
      "| | TiB copied | / minimum | hours | ms per pass | max imbalance | then idle for a day "
      "|\n|---|---|---|---|---|---|---|\n");
  const std::size_t many = std::max<std::size_t>(size.stores / 10, 1);
  const std::size_t rack = std::max<std::size_t>(size.stores / 25, 1);
  const std::pair<std::string, Event> events[] = {
      {"a node dies", FailStores(1)},
      {fmt::format("a rack of {} dies", rack), FailStores(rack)},
      {"the load moves each minute", MoveLoad},
      {"a node joins", AddStores(1)},
      {fmt::format("{} nodes join", many), AddStores(many)},
      {fmt::format("{} nodes join with four times the disk", many), AddStores(many, 4)}};
  int failed = 0;
  for (const auto& [name, event] : events) failed += Measure(name, event, world) ? 0 : 1;
  return failed;
}

}  // namespace
}  // namespace rutile::schedule

int main(int argc, char** argv) {
  CLI::App app("Measure the planner's decisions and planning time in a large cluster");
  rutile::schedule::Size size;
  app.add_option("--nodes", size.stores)->capture_default_str()->check(CLI::Range(6, 10'000));
  app.add_option("--regions", size.regions)->capture_default_str()->check(CLI::PositiveNumber);
  app.add_option("--seed", size.seed)->capture_default_str();
  CLI11_PARSE(app, argc, argv);
  return rutile::schedule::Run(size);
}
