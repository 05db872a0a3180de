#include "transfer/cluster_jobs/scheduling.h"

#include <fmt/core.h>

#include <vector>

#include "base/printable.h"
#include "job/gc_barrier.h"
#include "job/records.h"
#include "transfer/backup/cluster_calls.h"
#include "transfer/backup/progress_records.h"
#include "transfer/cluster_jobs/job_table.h"
#include "transfer/log_backup/log_backup.h"

namespace rutile::cluster_job {
namespace {

// Returns the id of the encryption key, which all `nodes` must share.
Result<std::string> AskAboutLocation(job::Cluster& cluster, const std::vector<std::string>& nodes,
                                     CheckLocationRequest request,
                                     CheckLocationRequest::Probe probe) {
  request.set_probe(probe);
  const auto responses = cluster.CallNodes<CheckLocationResponse>(
      nodes, "/rutile.Jobs/CheckLocation", request, cluster.timeout());
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    if (responses[i].status().code() == Code::kUnimplemented) {
      return Status(Code::kFailedPrecondition,
                    "the node at " + nodes[i] + " cannot run jobs; upgrade it first");
    }
    RUTILE_RETURN_IF_ERROR(responses[i].status().WithContext("the node at " + nodes[i]));
    if (responses[i].value().key_id() == responses[0].value().key_id()) continue;
    return Status(
        Code::kFailedPrecondition,
        fmt::format("the nodes at {} and {} have different keys in {}; copy one file to all",
                    nodes[0], nodes[i], Printable(request.schedule().key_file())));
  }
  return responses[0].value().key_id();
}

Status CheckLocationOnNodes(job::Cluster& cluster, const BackupSchedule& schedule) {
  RUTILE_ASSIGN_OR_RETURN(const auto connected, backup::ConnectedStores(cluster));
  std::vector<std::string> nodes;
  nodes.reserve(connected.size());
  for (const auto& [store, address] : connected) nodes.push_back(address);
  if (nodes.empty()) return {Code::kUnavailable, "placement knows of no running node yet"};
  CheckLocationRequest request;
  *request.mutable_schedule() = schedule;
  request.set_probe_id(cluster.process().NewSeed());
  const auto ask = [&](const std::vector<std::string>& some, CheckLocationRequest::Probe probe) {
    return AskAboutLocation(cluster, some, request, probe).status();
  };
  RUTILE_RETURN_IF_ERROR(ask(nodes, CheckLocationRequest::NONE));
  if (!schedule.location().starts_with('/')) return {};
  RUTILE_RETURN_IF_ERROR(ask({nodes[0]}, CheckLocationRequest::WRITE));
  Status shared = ask(nodes, CheckLocationRequest::READ);
  RUTILE_RETURN_IF_ERROR(ask({nodes[0]}, CheckLocationRequest::REMOVE));
  return shared;
}

}  // namespace

Status CheckSchedule(job::Cluster& cluster, const std::string& name,
                     const BackupSchedule& schedule) {
  RUTILE_RETURN_IF_ERROR(CheckLocationOnNodes(cluster, schedule));
  RUTILE_RETURN_IF_ERROR(job::CheckCanChangeRecords(cluster));
  RUTILE_ASSIGN_OR_RETURN(const std::vector<ClusterJob> jobs, ListJobs(cluster));
  for (const ClusterJob& other : jobs) {
    const bool has_location = other.backup().location() == schedule.location();
    if (has_location == (other.name() == name)) continue;
    return {
        Code::kAlreadyExists,
        fmt::format(
            "the job {0} {1}; {2}, or first run `rutile job cancel {0}`", Printable(other.name()),
            has_location ? "already backs up to this location" : "exists, and has another location",
            has_location ? "pass its --name to change it" : "choose another --name")};
  }
  return {};
}

Status ScheduleBackups(job::Cluster& cluster, const std::string& name,
                       const BackupSchedule& schedule) {
  const std::uint64_t generation = cluster.process().NewSeed();
  const auto set = [&](ClusterJob* job) {
    job->set_name(name);
    *job->mutable_backup() = schedule;
    job->set_generation(generation);
    job->set_is_paused(false);
    job->clear_errors();
    job->clear_verified_ms();  // The location may have other files now.
    return Status();
  };
  return ChangeJob(cluster, name, "backups scheduled to " + schedule.location(), set).status();
}

Status CancelBackups(job::Cluster& cluster, const ClusterJob& job) {
  const std::string& location = job.backup().location();
  RUTILE_RETURN_IF_ERROR(SetPaused(cluster, job.name(), true));
  RUTILE_RETURN_IF_ERROR(backup::RemoveLogCheckpoint(cluster, location).status());
  RUTILE_RETURN_IF_ERROR(
      job::GcBarrier(cluster, backup::LogBackupBarrierOf(location), Duration(), job::IgnoreNote)
          .Remove(cluster.timeout()));
  return DeleteJob(cluster, job.name());
}

}  // namespace rutile::cluster_job
