#pragma once

#include <array>
#include <string>

#include "sim/jobs/testing/job_world.h"

namespace rutile::sim {

// Two processes that compete for the jobs of one simulated cluster, as its nodes do.
class SimRunners {
 public:
  // `jobs` outlives the object, whose destruction stops the processes.
  SimRunners(JobWorld& jobs, const std::string& cluster);
  ~SimRunners();
  SimRunners(const SimRunners&) = delete;
  SimRunners& operator=(const SimRunners&) = delete;

  // Lets about `time` pass, in which runners are killed, stopped, and suspended beyond their
  // leases.
  void Disturb(Duration time);

 private:
  JobWorld& jobs_;
  const JobWorld::Job supervise_;
  std::array<SimProcess*, 2> processes_ = {};
};

}  // namespace rutile::sim
