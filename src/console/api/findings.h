#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "monitoring/events/journal.h"
#include "monitoring/history/sample.h"

// Finds the likely causes of trouble. Health says what is broken now; a finding says what makes a
// working cluster slow or unsteady. docs/reference/console-api.md lists the conditions.
namespace rutile::rpc::console {

inline constexpr std::uint64_t kFlappingWindowMs = 300'000;

struct Finding {
  std::string kind = {};
  std::string what = {};
  std::string action = {};
  // These say where to look. The key is encoded like a region boundary.
  std::string node = {};
  std::optional<std::string> key = {};
  std::optional<monitoring::Series> series = {};
};

// The last few samples of each node, oldest first, by the node's name.
using RecentSamplesByNode = std::map<std::string, std::vector<monitoring::Sample>>;

// Returns the findings, with causes before their usual effects. `events` are those of the last
// kFlappingWindowMs. A pure function.
std::vector<Finding> Diagnose(const RecentSamplesByNode& nodes,
                              const std::vector<monitoring::EventPtr>& events);

}  // namespace rutile::rpc::console
