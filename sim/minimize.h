#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "sim/run_file.h"

namespace rutile::sim {

struct MinimizeOptions {
  // Returns whether the run still fails in the same way as the original.
  std::function<bool(const RunFile&)> fails;
  // Receives a one-line message whenever the run has become simpler.
  std::function<void(const std::string&)> progress = {};
  std::uint64_t max_runs = 2000;
};

struct MinimizeResult {
  RunFile run;
  std::uint64_t runs = 0;  // The number of candidate runs tried.
};

// Shrinks a failing run to a minimal run that still fails. It removes faults in halves, quarters
// and so on down to single faults ("ddmin" of Zeller and Hildebrandt, "Simplifying and Isolating
// Failure-Inducing Input", 2002), sets options to their simplest values, and shortens the remaining
// faults. It repeats these steps until they make no progress or max_runs is reached.
//
// REQUIRES: `run` fails.
MinimizeResult Minimize(RunFile run, const MinimizeOptions& options);

}  // namespace rutile::sim
