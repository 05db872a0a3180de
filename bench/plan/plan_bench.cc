// What placement's planner decides in a large cluster without nodes, and how long that takes it.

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

using State = Picture::Store::State;

struct Size {
  std::size_t stores = 1000;
  std::size_t regions = 1'000'000;
  std::uint64_t seed = 1;
};

constexpr std::uint32_t kRegionMib = 256;
constexpr std::size_t kMostSteps = 1'000'000;
constexpr double kMibPerTib = 1 << 20;

// What happens to a cluster at rest. Returns how much must be copied at least, in MiB.
using Event = std::function<double(PlannedWorld&)>;

// What the stores lack of their shares. Each zone has one replica of every region.
double Lacking(const Picture& picture) {
  std::vector<double> mib(picture.stores.size());
  double of_a_zone = 0;
  for (const Picture::Region& region : picture.regions) {
    for (const auto store : region.replicas()) mib[store] += region.size_mib;
    of_a_zone += region.size_mib;
  }
  std::map<std::uint16_t, double> capacity;
  for (const Picture::Store& store : picture.stores) {
    capacity[store.zone] += static_cast<double>(store.capacity_mib);
  }
  double lacking = 0;
  for (std::size_t i = 0; i < mib.size(); ++i) {
    const Picture::Store& store = picture.stores[i];
    // Only new stores count: what the others lack was too little to be worth a move.
    if (mib[i] == 0)
      lacking += of_a_zone * static_cast<double>(store.capacity_mib) / capacity[store.zone];
  }
  return lacking;
}

Event Join(std::size_t count, std::uint64_t times_capacity = 1) {
  return [=](PlannedWorld& world) {
    for (std::size_t i = 0; i < count; ++i) {
      Picture::Store store = world.picture.stores[i];
      store.free_mib = store.capacity_mib *= times_capacity;
      world.picture.stores.push_back(store);
    }
    return Lacking(world.picture);
  };
}

// For an hour other regions are hot each minute. Only leaders should move.
double MoveLoad(PlannedWorld& world) {
  SeededRandom random(world.steps);
  std::vector<Picture::Region>& regions = world.picture.regions;
  for (int minute = 0; minute < 60; ++minute) {
    for (Picture::Region& region : regions) region.load = random.OneIn(1000) ? 300 : 0;
    for (int step = 0; step < 6; ++step) world.Step();
  }
  return 0;
}

Event Die(std::size_t count) {
  return [count](PlannedWorld& world) {
    // Of one zone, as a rack is.
    for (std::size_t i = 0; i < count; ++i) world.picture.stores[3 * i].state = State::kDead;
    double lost = 0;
    for (const Picture::Region& region : world.picture.regions) {
      for (const auto store : region.replicas()) {
        if (world.picture.stores[store].state == State::kDead) lost += region.size_mib;
      }
    }
    return lost;
  };
}

double PassMs(const Picture& picture) {
  std::vector<double> times;
  for (int i = 0; i < 5; ++i) {
    const auto begin = std::chrono::steady_clock::now();
    Planner planner(picture, {});
    planner.Heal();
    planner.SpreadOverZones();
    planner.SpreadReplicas();
    planner.SpreadLeaders();
    times.push_back(
        std::chrono::duration<double, std::milli>(std::chrono::steady_clock::now() - begin)
            .count());
  }
  return bench::Median(times);
}

// `world` is at rest. Returns whether all goals hold that do not depend on the machine.
bool Measure(const std::string& name, const Event& event, PlannedWorld world) {
  constexpr double kMostCopies = 1.1;
  world.moved_mib = 0;
  const std::size_t begin = world.steps;
  const double least = event(world);
  const double pass_ms = PassMs(world.picture);
  const bool ends = world.Settle(kMostSteps);
  // It waits for an hour of silence.
  const double hours = static_cast<double>(world.steps - begin) / 360 - 1;
  const std::size_t ordered = world.ordered;
  for (int i = 0; i < 24; ++i) world.Settle(kMostSteps);  // Each an hour.
  const bool is_silent = world.ordered == ordered;
  fmt::print("| {} | {:.2f} | {} | {:.1f} | {:.0f} | {:.1f} % | {} |\n", name,
             world.moved_mib / kMibPerTib,
             least > 0 ? fmt::format("{:.2f}", world.moved_mib / least) : "-", hours, pass_ms,
             world.Spread() * 100, is_silent ? "yes" : "no");
  std::fflush(stdout);
  if (world.CountCrowded() + world.CountWounded() > 0) {
    world.problems.emplace_back("regions are left without a live replica in each zone");
  }
  for (const std::string& problem : world.problems) fmt::print(stderr, "{}\n", problem);
  return ends && is_silent && world.problems.empty() && world.moved_mib <= kMostCopies * least;
}

int Run(const Size& size) {
  fmt::print("{} nodes in three zones, {} regions of about {} MiB, seed {}\n\n", size.stores,
             size.regions, kRegionMib, size.seed);
  PlannedWorld world(size.seed, size.stores, size.regions, kRegionMib);
  if (!world.Settle(kMostSteps)) return 1;
  fmt::print(
      "| | TiB copied | of the least possible | hours | ms a pass | farthest from its share "
      "| then silent for a day |\n|---|---|---|---|---|---|---|\n");
  const std::size_t many = std::max<std::size_t>(size.stores / 10, 1);
  const std::size_t rack = std::max<std::size_t>(size.stores / 25, 1);
  const std::pair<std::string, Event> events[] = {
      {"a node dies", Die(1)},
      {fmt::format("a rack of {} dies", rack), Die(rack)},
      {"the load moves each minute", MoveLoad},
      {"a node joins", Join(1)},
      {fmt::format("{} nodes join", many), Join(many)},
      {fmt::format("{} nodes join with four times the disk", many), Join(many, 4)}};
  int failed = 0;
  for (const auto& [name, event] : events) failed += Measure(name, event, world) ? 0 : 1;
  return failed;
}

}  // namespace
}  // namespace rutile::schedule

int main(int argc, char** argv) {
  CLI::App app("What placement's planner decides in a large cluster, and how long that takes it");
  rutile::schedule::Size size;
  app.add_option("--nodes", size.stores)->capture_default_str()->check(CLI::Range(6, 10'000));
  app.add_option("--regions", size.regions)->capture_default_str()->check(CLI::PositiveNumber);
  app.add_option("--seed", size.seed)->capture_default_str();
  CLI11_PARSE(app, argc, argv);
  return rutile::schedule::Run(size);
}
