#include "console/api/findings.h"

#include <fmt/core.h>

#include <algorithm>
#include <functional>

#include "console/api/keys.h"
#include "monitoring/events/names.h"

namespace rutile::rpc::console {
namespace {

using monitoring::KeyLoad;
using monitoring::Sample;
using monitoring::Series;

// Returns the level that `series` has reached in at least two samples, which ignores one outlier.
std::optional<double> Sustained(const std::vector<Sample>& samples, Series series) {
  std::vector<float> values;
  for (const Sample& sample : samples) {
    if (sample[series]) values.push_back(*sample[series]);
  }
  if (values.size() < 2) return std::nullopt;
  std::ranges::sort(values, std::greater());
  return static_cast<double>(values[1]);
}

std::string InMillis(double seconds) {
  return fmt::format("{:.{}f} ms", seconds * 1000, seconds < 0.01 ? 1 : 0);
}

void FindFlapping(const std::vector<monitoring::EventPtr>& events, std::vector<Finding>* findings) {
  constexpr std::uint64_t kMinFlaps = 3;
  struct Counts {
    std::uint64_t disconnects = 0;
    std::uint64_t starts = 0;
  };
  std::map<std::string, Counts> by_node;
  for (const monitoring::EventPtr& event : events) {
    const std::uint64_t count = std::max<std::uint64_t>(event->count(), 1);
    if (event->message() == monitoring::kNodeDisconnected)
      by_node[event->node()].disconnects += count;
    if (event->message() == monitoring::kNodeStarted) by_node[event->node()].starts += count;
  }
  for (const auto& [node, counts] : by_node) {
    const std::uint64_t flaps = counts.disconnects;
    // The first start may be the one that created the node.
    const std::uint64_t restarts = std::max<std::uint64_t>(counts.starts, 1) - 1;
    if (std::max(flaps, restarts) < kMinFlaps) continue;
    const bool has_restarted = restarts + 1 >= flaps;
    findings->push_back(
        {.kind = "flapping_node",
         .what = fmt::format("{} {} {} times in {} minutes", node,
                             has_restarted ? "restarted" : "disconnected",
                             std::max(restarts, flaps), kFlappingWindowMs / 60'000),
         .action = fmt::format(
             "{}. Until it is stable, `rutile node drain {}` keeps leaders off it",
             has_restarted ? "read its log, and check whether it is killed for lack of memory"
                           : "check its network, and whether its machine swaps or is paused",
             node),
         .node = node,
         .series = Series::kDisconnectedPeers});
  }
}

void FindSlowDisks(const RecentSamplesByNode& nodes, std::vector<Finding>* findings) {
  constexpr double kMinSeconds = 0.01, kMinRatio = 5;
  std::map<std::string, double> syncs;
  for (const auto& [node, samples] : nodes) {
    if (const auto seconds = Sustained(samples, Series::kLogSyncP50)) syncs[node] = *seconds;
  }
  for (const auto& [node, seconds] : syncs) {
    std::vector<double> others;
    for (const auto& [other, other_seconds] : syncs) {
      if (other != node) others.push_back(other_seconds);
    }
    std::ranges::sort(others);
    const double usual = others.empty() ? 0 : others[(others.size() - 1) / 2];
    const bool is_outlier = usual > 0 && seconds >= kMinSeconds && seconds >= kMinRatio * usual;
    if (!is_outlier && seconds < monitoring::kSlowLogSyncSeconds) continue;
    findings->push_back(
        {.kind = "slow_disk",
         .what = is_outlier
                     ? fmt::format("{}'s log syncs take {:.0f} times as long as the others' ({} "
                                   "against {})",
                                   node, seconds / usual, InMillis(seconds), InMillis(usual))
                     : fmt::format("{}'s log syncs take {}", node, InMillis(seconds)),
         .action = fmt::format("check the disk of {0} and what else uses it; `rutile doctor --data "
                               "DIR` on {0} measures it. Replace the disk if it stays slow",
                               node),
         .node = node,
         .series = Series::kLogSyncP50});
  }
}

void FindHotKeys(const RecentSamplesByNode& nodes, bool is_write, std::vector<Finding>* findings) {
  constexpr double kMinShare = 0.25, kMinRate = 20;
  KeyLoad all;
  // For each key, the node that served it last, and most.
  std::map<std::string, std::pair<std::pair<std::uint64_t, double>, std::string>> servers;
  for (const auto& [node, samples] : nodes) {
    for (const Sample& sample : samples) {
      const KeyLoad& load = is_write ? sample.writes : sample.reads;
      all.Add(load, 1 / static_cast<double>(samples.size()));
      for (const auto& [key, rate] : load.hot) {
        servers[key] = std::max(servers[key], {{sample.time_ms, rate}, node});
      }
    }
  }
  const double total = all.total();
  for (const auto& [key, rate] : all.hot) {
    if (rate < kMinRate || rate < kMinShare * total) continue;
    const std::string& node = servers[key].second;
    findings->push_back(
        {.kind = "hot_key",
         .what = fmt::format("key \"{}\" gets {:.0f} % of the {} ({:.0f} a second, on {})",
                             KeyText(key), 100 * rate / total, is_write ? "writes" : "reads", rate,
                             node),
         .action = is_write ? "a split cannot divide one key: spread the writes over several keys, "
                              "or batch them in the application"
                            : "a split cannot divide one key: cache its value in the application, "
                              "or use follower reads",
         .node = node,
         .key = key,
         .series = is_write ? Series::kWrites : Series::kReads});
  }
}

// Adds the findings that need only one node's own samples.
void FindSaturation(const std::string& node, const std::vector<Sample>& samples,
                    std::vector<Finding>* findings) {
  const auto level = [&samples](Series series) { return Sustained(samples, series).value_or(0); };
  const auto add = [&](const char* kind, Series series, std::string what, const char* action) {
    findings->push_back(
        {.kind = kind, .what = std::move(what), .action = action, .node = node, .series = series});
  };
  if (const double stalled = level(Series::kEngineStall); stalled >= 0.1) {
    add("engine_stall", Series::kEngineStall,
        fmt::format("{}'s engine stalls writes {:.0f} % of the time", node, 100 * stalled),
        "compactions do not keep up: write less, or add nodes or faster disks");
  }
  if (const double cpu = level(Series::kCpu); cpu >= 0.9) {
    add("cpu_saturated", Series::kCpu, fmt::format("{} uses {:.0f} % of its CPUs", node, 100 * cpu),
        "look for a hot range in the heat map; if the load is even, add CPUs or nodes");
  }
  if (const double busy = level(Series::kBusyErrors); busy >= 10) {
    add("overloaded", Series::kBusyErrors,
        fmt::format("{} rejects {:.0f} requests a second as busy", node, busy),
        "see which stage its slow requests wait in; reduce the clients' concurrency, or add nodes");
  }
  const double conflicts = level(Series::kConflicts);
  if (conflicts >= 10 && conflicts >= 0.2 * level(Series::kWrites)) {
    add("contention", Series::kConflicts,
        fmt::format("transactions on {} conflict {:.0f} times a second", node, conflicts),
        "find the keys in the lock waits and the heat map; keep transactions on them short, and "
        "lock them pessimistically");
  }
}

}  // namespace

std::vector<Finding> Diagnose(const RecentSamplesByNode& nodes,
                              const std::vector<monitoring::EventPtr>& events) {
  std::vector<Finding> findings;
  FindFlapping(events, &findings);
  FindSlowDisks(nodes, &findings);
  FindHotKeys(nodes, /*is_write=*/true, &findings);
  FindHotKeys(nodes, /*is_write=*/false, &findings);
  for (const auto& [node, samples] : nodes) FindSaturation(node, samples, &findings);
  return findings;
}

}  // namespace rutile::rpc::console
