#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/time.h"
#include "sim/report/page.h"
#include "sim/report/timeline.h"
#include "sim/simulation.h"

namespace rutile::sim {

// Selects the part of a run that the report shows: `span` of simulated time, starting at `from`.
// Without `from`, the window ends at the failure if the run fails while in progress, at the end of
// the run if the final checks fail, and at the end of the faults if the run passes.
struct ReportWindow {
  std::optional<Duration> from = {};
  Duration span = Seconds(10);
};

// Records a simulation with a TimelineRecorder and renders it as an HTML page. Not thread-safe: it
// runs on the simulation's thread.
class SimulationReporter final : public SimulationObserver {
 public:
  explicit SimulationReporter(ReportWindow window) : window_(window) {}

  void OnBegin(Simulation& simulation) override;
  raft::Observer* WatchCore(Simulation& simulation, std::size_t node, RegionId group,
                            PeerId peer) override;
  void OnEvent(Simulation& simulation) override;
  void OnFault(Simulation& simulation, const TimedFault* fault) override;

  // Returns the page. Call it after the run, or during the run if it aborts. `violations` are all
  // violations found, and `repeat` is the command that reproduces the run.
  std::string Page(std::uint64_t seed, const std::vector<std::string>& violations,
                   const std::string& repeat) const;

 private:
  const ReportWindow window_;
  std::unique_ptr<TimelineRecorder> recorder_;
  std::vector<bool> is_up_;
  std::optional<Timeline> under_faults_;  // The timeline when all faults had ended.
  std::optional<Duration> failed_at_;     // Set if a violation was found during the run.
  Duration faults_ended_ = {};
  Duration ended_ = {};
};

}  // namespace rutile::sim
