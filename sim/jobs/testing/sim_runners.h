#pragma once

#include <array>
#include <string>
#include <utility>

#include "sim/jobs/testing/job_world.h"
#include "transfer/cluster_jobs/host.h"

namespace rutile::sim {

// Lets a simulated process run the jobs of the cluster named `cluster`.
class SimJobHost final : public cluster_job::Host {
 public:
  SimJobHost(JobWorld& jobs, SimProcess& process, std::string cluster)
      : process_(process), cluster_(std::move(cluster)), note_(jobs.WorkOf(process).on_note) {}

  job::Process& process() override { return process_; }
  std::string node() const override { return "sim"; }
  client::ClientOptions client() const override { return JobWorld::Endpoint(cluster_); }
  std::size_t buffer_bytes() const override { return std::size_t{16} << 20; }
  Result<std::string> Check(const ClusterJob& /*job*/) const override { return std::string(); }
  Result<Location> Open(const BackupSchedule& /*schedule*/) override {
    return Location{.storage = process_.OpenBucket()};
  }
  void Note(const std::string& job, const std::string& text) override { note_(job + ": " + text); }
  void Announce(const std::string& job, const char* /*what*/, const std::string& result) override {
    Note(job, result);
  }

 private:
  SimProcess& process_;
  const std::string cluster_;
  const job::OnNote note_;
};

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
