#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "sim/scenario/scenario_level.h"
#include "sim/scenario/scenario_text.h"

namespace rutile::sim {

struct ScenarioOutcome {
  // OK if the scenario passed. Otherwise it holds the failure or syntax error as "file:line:
  // message".
  Status status = {};
  // Each statement that ran, followed by the events that it caused, indented.
  std::string transcript = {};
  // The same events as a timeline, if one was requested.
  std::optional<Timeline> timeline = {};
};

// Creates the level that the scenario's `level` header names. Fails if the name is unknown.
Result<std::unique_ptr<ScenarioLevel>> NewScenarioLevel(const ScenarioText& scenario);

// Parses and runs one scenario. The outcome depends only on the arguments. No statement runs unless
// the whole file compiles.
ScenarioOutcome RunScenario(std::string_view file, std::string_view text,
                            bool with_timeline = false);

// Returns the help text for the verbs and conditions of all levels.
std::string DescribeScenarioLanguage();

}  // namespace rutile::sim
