#include "sim/jobs/testing/sim_runners.h"

#include <utility>

#include "transfer/cluster_jobs/job_table.h"
#include "transfer/cluster_jobs/supervisor.h"

namespace rutile::sim {
namespace {

Status SuperviseJobs(JobWorld& jobs, SimProcess& process, const std::string& name) {
  SimJobHost host(jobs, process, name);
  cluster_job::Supervisor supervisor(host);
  std::shared_ptr<job::Cluster> cluster;
  // A node also goes on with what it knows while placement is unavailable.
  for (std::vector<ClusterJob> known; process.Sleep(Seconds(1)).ok(); supervisor.Tick(known)) {
    if (cluster == nullptr) {
      auto opened = job::Cluster::Open(process, host.client());
      if (!opened.ok()) continue;
      cluster = std::move(opened).value();
    }
    if (auto listed = cluster_job::ListJobs(*cluster); listed.ok())
      known = std::move(listed).value();
  }
  return {};
}

}  // namespace

SimRunners::SimRunners(JobWorld& jobs, const std::string& cluster)
    : jobs_(jobs), supervise_([&jobs, cluster](SimProcess& process) {
        return SuperviseJobs(jobs, process, cluster);
      }) {
  for (SimProcess*& process : processes_) process = &jobs_.Start(supervise_);
}

SimRunners::~SimRunners() {
  for (SimProcess* process : processes_) process->Signal(job::Stop::kInterrupt);
  for (SimProcess* process : processes_) jobs_.Finish(*process);
}

void SimRunners::Disturb(Duration time) {
  World& world = jobs_.world();
  for (const Duration end = world.Now() + time; world.Now() < end;) {
    world.RunFor(world.Between({}, Seconds(16)));
    SimProcess*& victim = processes_[world.random().Below(processes_.size())];
    if (world.random().OneIn(3)) {
      victim->Suspend(world.Between(Seconds(5), Seconds(25)));
      continue;
    }
    world.random().OneIn(3) ? victim->Signal(job::Stop::kInterrupt) : victim->Kill();
    jobs_.Finish(*victim);
    victim = &jobs_.Start(supervise_);
  }
}

}  // namespace rutile::sim
