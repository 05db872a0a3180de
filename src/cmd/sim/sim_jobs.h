#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/time.h"

namespace rutile::cmd {

// The result of one simulation run, which a worker process sends to its parent.
struct SimReport {
  std::uint64_t seed = 0;
  std::vector<std::string> violations = {};
  std::map<std::string, std::uint64_t> faults = {};  // The injected faults, counted by kind.
  // Counters of events, calls and so on. SimTotals sums them over all runs.
  std::map<std::string, std::uint64_t> counts = {};
  std::map<std::string, std::uint64_t> probes = {};  // The hit count of every probe, by name.
  std::uint64_t trace_hash = 0;                      // A hash of all events.
  std::uint64_t state_hash = 0;
  Duration simulated = {};  // The simulated duration of the whole run.
  // The next three durations count from the end of all faults.
  Duration service = {};   // Until clients were served.
  Duration settled = {};   // Until latency was normal.
  Duration recovery = {};  // Until all replicas agreed.
};

// A pool of `jobs` single-threaded worker processes that call `run(seed)` for one seed after
// another. Seeds and reports travel over pipes. A run that crashes affects no other run, and its
// report describes the crash.
//
// Not thread-safe.
class SimJobs {
 public:
  using Run = std::function<SimReport(std::uint64_t seed)>;
  // Returns the next seed, or nullopt if there are no more. It runs in the parent process.
  using NextSeed = std::function<std::optional<std::uint64_t>()>;
  using OnReport = std::function<void(const SimReport&)>;

  SimJobs(std::size_t jobs, Run run);
  SimJobs(const SimJobs&) = delete;
  SimJobs& operator=(const SimJobs&) = delete;
  ~SimJobs();

  // Returns when all started runs have finished. Reports arrive in the order of completion.
  void RunAll(const NextSeed& next, const OnReport& on_report);

 private:
  struct Worker;

  void StartWorker(Worker& worker);
  int StopWorker(Worker& worker);  // Returns its wait status.
  // Reads the available output of `worker`. Returns true and sets `*report` if a report is complete
  // or the process has died.
  bool ReadReport(Worker& worker, SimReport* report);
  // The main loop of a worker process. It reads seeds from the pipe `from` and writes reports to
  // the pipe `to`.
  [[noreturn]] void RunWorker(int from, int to) const;

  const Run run_;
  std::vector<Worker> workers_;
};

}  // namespace rutile::cmd
