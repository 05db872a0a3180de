#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "base/time.h"
#include "cmd/sim/sim_jobs.h"

namespace rutile::cmd {

// Aggregates the reports of many simulation runs. Not thread-safe.
class SimTotals {
 public:
  void Add(const SimReport& report);
  // Adds the hits of the scenarios that this process has run.
  void AddProbesOfThisProcess();
  std::size_t CountUnreachedProbes() const;
  // Prints the seeds, simulated hours, operations, faults by kind, unreached probes and the longest
  // recoveries. `elapsed` is the wall-clock time of the whole batch.
  void Print(Duration elapsed, std::size_t jobs) const;
  // Prints the hit count of each probe.
  void PrintProbes() const;
  std::uint64_t failed() const { return failed_.size(); }

 private:
  // The maximum of a duration over all runs, and the seed that produced it.
  struct Longest {
    Duration time = {};
    std::uint64_t seed = 0;
    void Update(Duration candidate, std::uint64_t candidate_seed) {
      if (candidate > time) *this = {.time = candidate, .seed = candidate_seed};
    }
  };

  std::uint64_t seeds_ = 0;
  std::vector<std::uint64_t> failed_;
  std::map<std::string, std::uint64_t> faults_;
  std::map<std::string, std::uint64_t> counts_;
  std::map<std::string, std::uint64_t> probes_;
  Duration simulated_ = {};
  Longest service_, settled_, recovery_;
};

}  // namespace rutile::cmd
