#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/status.h"
#include "sim/options.h"

namespace rutile::sim {

// The complete description of one run, in a text form that a person can read, shorten and replay:
//
//   # A comment extends from '#' to the end of the line.
//   seed 17
//   set clients=2
//   1.250000 kill n2 for 0.300000
//
// The `seed` line comes first. It is followed by any number of `set` lines, which override options
// drawn from the seed, and then by the faults in any order.
struct RunFile {
  std::uint64_t seed = 0;
  std::vector<std::pair<std::string, std::int64_t>> settings = {};
  FaultScript script = {};
};

std::string ToString(const RunFile& run);
// Parses a run file. `name` is used only in errors, which are kInvalidArgument with a message of
// the form "<name>:<line>: expected ..., found ...".
Result<RunFile> ParseRunFile(std::string_view text, const std::string& name);

// Parses a seed such as "17" or "0x1F". Returns kInvalidArgument for anything else.
Result<std::uint64_t> ParseSeed(std::string_view text);
// Parses a setting such as "clients=2". It does not check that the option exists or that the value
// is in range.
Result<std::pair<std::string, std::int64_t>> ParseSetting(std::string_view text);
// Draws the options for `seed` and then overrides them with `settings`.
Result<SimulationOptions> DrawOptionsWith(
    std::uint64_t seed, const std::vector<std::pair<std::string, std::int64_t>>& settings);
// Returns the fault script of a run: options.script if it is set, otherwise one generated from the
// seed.
FaultScript ScriptOf(std::uint64_t seed, const SimulationOptions& options);

}  // namespace rutile::sim
