#pragma once

#include <string>
#include <vector>

namespace rutile::cmd {

// The optional outputs of a scenario run, in addition to its result.
struct ScenarioOutputs {
  bool story = false;  // Prints every event to stdout.
  // The paths of an HTML page and an SVG diagram that show the run. An empty path disables that
  // file. Both require a single scenario.
  std::string html = {};
  std::string svg = {};
};

// Implements `rutile sim --scenario`. Runs each file in `paths`, or all *.scenario files of a
// directory in name order, and prints each result. Returns kExitUsage if a file cannot be read or
// parsed, and kExitFailed if a scenario fails.
int PlayScenarios(const std::vector<std::string>& paths, const ScenarioOutputs& outputs);

// Implements `rutile sim --list`. Prints each scenario in `paths` with the bug that it reproduces.
int ListScenarios(const std::vector<std::string>& paths);

// Implements `rutile sim --verbs`. Prints all verbs and conditions of the scenario language.
int DescribeScenarios();

}  // namespace rutile::cmd
