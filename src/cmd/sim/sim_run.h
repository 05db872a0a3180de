#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/status.h"
#include "base/time.h"
#include "cmd/sim/sim_jobs.h"
#include "sim/report/simulation_report.h"
#include "sim/run_file.h"
#include "sim/simulation.h"

namespace rutile::cmd {

using SimSettings = std::vector<std::pair<std::string, std::int64_t>>;

// Describes a batch of seeds and how to run them.
struct SeedBatch {
  // These seeds run first, once each. Consecutive seeds starting at `first` follow.
  std::vector<std::uint64_t> given = {};
  std::uint64_t first = 1;
  // The number of consecutive seeds. Zero means none or, if `time` is set, no limit.
  std::uint64_t count = 0;
  // No consecutive seed starts after this much wall-clock time.
  std::optional<Duration> time = {};
  SimSettings settings = {};
  // The settings of single seeds. `settings` overrides them.
  std::map<std::uint64_t, SimSettings> seed_settings = {};
  std::size_t jobs = 1;
  // Fails the batch unless every probe was reached, by its seeds or earlier in this process.
  bool requires_all_probes = false;
  bool print_probes = false;  // Prints the hit count of each probe at the end.
  // Seeds that are multiples of this run twice, to check determinism. Zero disables the check.
  std::uint64_t twice_every = 50;
};

// The files that a run writes in addition to its report. An empty path disables that file.
struct RunOutputs {
  std::string history = {};       // The client history, as .edn or .json.
  std::string html = {};          // A page that visualizes the run.
  sim::ReportWindow window = {};  // The period that the page shows.
  std::string repeat = {};        // The command that reproduces the run, shown on the page.
};

// Runs one simulation. An output file that cannot be written is reported as a violation.
SimReport RunSimulation(const sim::RunFile& run, const sim::SimulationOptions& options,
                        const RunOutputs& outputs = {});
// Writes `text` to `path`. Returns kIoError with the path on failure.
Status WriteText(const std::string& path, const std::string& text);
// Returns the command line that reproduces the run of `seed`.
std::string ReproCommand(std::uint64_t seed, const SimSettings& settings);
void PrintReport(const SimReport& report, const std::string& repeat);

// Each of the following functions returns the exit code.
int RunSeedBatch(const SeedBatch& batch);
// Minimizes a failing run and writes the result to `out`. Each attempt runs in its own process.
int MinimizeRun(const sim::RunFile& run, const std::string& out);
// Measures simulated seconds per real second under a standard workload: three nodes, 200 operations
// per second and no faults.
int MeasureSpeed();
// Runs a few seeds with explanations for a first-time user.
int GuidedRun();

}  // namespace rutile::cmd
