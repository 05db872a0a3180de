#include "transfer/cluster_jobs/supervisor.h"

#include <fmt/core.h>

#include <algorithm>

#include "transfer/cluster_jobs/backup_schedule.h"
#include "transfer/cluster_jobs/job_table.h"
#include "transfer/standby/standby_run.h"

namespace rutile::cluster_job {

Supervisor::~Supervisor() {
  job::Process& process = host_.process();
  std::erase_if(slots_, [](const auto& one) { return one.second.run == nullptr; });
  for (const auto& [name, slot] : slots_) slot.run->process().RequestStop();
  const Instant deadline = process.Now() + Seconds(2);
  for (const auto& [name, slot] : slots_) {
    while (!slot.run->has_ended() && process.Now() < deadline) {
      process.NewEvent()->Wait(Milliseconds(10));
    }
    slot.run->process().EndLease();
  }
}

std::vector<std::string> Supervisor::Tick(const std::vector<ClusterJob>& jobs) {
  // The run of a deleted job ends by itself, at its next renewal.
  std::erase_if(slots_, [&](const auto& one) {
    const auto& [name, slot] = one;
    return (slot.run == nullptr || slot.run->has_ended()) &&
           std::ranges::count(jobs, name, &ClusterJob::name) == 0;
  });
  std::vector<std::string> obstacles;
  for (const ClusterJob& job : jobs) {
    // A later release may have other kinds.
    if (!job.has_backup() && !job.has_standby()) continue;
    const Result<std::string> checked = host_.Check(job);
    if (!checked.ok()) {
      obstacles.push_back(fmt::format("node {} cannot run the job {}: {}", host_.node(), job.name(),
                                      checked.status().message()));
    }
    Supervise(job, checked, &slots_[job.name()]);
  }
  return obstacles;
}

void Supervisor::Supervise(const ClusterJob& job, const Result<std::string>& checked, Slot* slot) {
  const Instant now = host_.process().Now();
  if (std::string runner = job.runner().SerializeAsString(); runner != slot->runner) {
    slot->runner = std::move(runner);
    slot->seen_at = now;
  }
  if (slot->run != nullptr && slot->run->has_ended()) {
    if (slot->run->has_failed()) {
      slot->not_before = now + slot->pauses.Next();
    } else {
      slot->pauses.Reset();
    }
    slot->run = nullptr;
  }
  if (slot->run != nullptr) {
    if (!checked.ok() || checked.value() != slot->checked) slot->run->process().RequestStop();
    return;
  }
  const bool is_taken = job.has_runner() && now - slot->seen_at < kTakeoverTime;
  if (is_taken || job.is_paused() || !checked.ok() || now < slot->not_before) return;
  slot->checked = checked.value();
  slot->run =
      std::make_unique<Run>(host_, job, job.has_backup() ? RunBackupSchedule : standby::RunStandby);
}

}  // namespace rutile::cluster_job
