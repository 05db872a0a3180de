#include "transfer/cluster_jobs/job_table.h"

#include <algorithm>

#include "base/printable.h"
#include "codec/reserved_keys.h"
#include "job/records.h"

namespace rutile::cluster_job {
namespace {

constexpr Duration kJobPollInterval = Milliseconds(50);

std::string KeyOfJob(const std::string& name) {
  return std::string(codec::kClusterJobPrefix) + name;
}

Result<ClusterJob> ParseJob(const std::string& bytes) {
  ClusterJob job;
  if (job.ParseFromString(bytes)) return job;
  return Status(Code::kCorruption, "the record of a job cannot be parsed");
}

}  // namespace

Status NoSuchJob(const std::string& name) {
  return {Code::kNotFound, "there is no job '" + Printable(name) + "'; see `rutile job list`"};
}

Result<std::vector<ClusterJob>> ListJobs(job::Cluster& cluster) {
  RUTILE_ASSIGN_OR_RETURN(const auto records, cluster.ListMetadata(codec::kClusterJobPrefix));
  std::vector<ClusterJob> jobs;
  for (const job::Cluster::Metadata& record : records) {
    RUTILE_ASSIGN_OR_RETURN(jobs.emplace_back(), ParseJob(record.value()));
  }
  std::ranges::sort(jobs, {}, &ClusterJob::name);
  return jobs;
}

Result<ClusterJob> GetJob(job::Cluster& cluster, const std::string& name) {
  RUTILE_ASSIGN_OR_RETURN(const job::Record record, job::ReadRecord(cluster, KeyOfJob(name)));
  if (!record) return NoSuchJob(name);
  return ParseJob(*record);
}

Result<ClusterJob> ChangeJob(job::Cluster& cluster, const std::string& name,
                             const std::string& reason,
                             const std::function<Status(ClusterJob*)>& change, Duration limit) {
  RUTILE_RETURN_IF_ERROR(cluster.GetTimestamp(limit).status());  // It sets the cluster's clock.
  ClusterJob job;
  const auto apply = [&](job::Record* record) {
    RUTILE_ASSIGN_OR_RETURN(job, ParseJob(record->value_or("")));
    RUTILE_RETURN_IF_ERROR(change(&job));
    job.set_updated_ms(cluster.WallMillis());
    *record = job.name().empty() ? job::Record() : job.SerializeAsString();
    return Status();
  };
  RUTILE_RETURN_IF_ERROR(job::ChangeRecord(cluster, KeyOfJob(name), reason, apply, limit));
  return job;
}

Status SetPaused(job::Cluster& cluster, const std::string& name, bool is_paused) {
  const auto set = [&](ClusterJob* job) {
    if (job->name().empty()) return NoSuchJob(name);
    if (job->standby().phase() != Standby::FOLLOWING && !is_paused) {
      return Status(Code::kFailedPrecondition,
                    "the standby is being promoted; repeat that command to finish it");
    }
    job->set_is_paused(is_paused);
    if (!is_paused) job->clear_errors();
    return Status();
  };
  const std::string reason = "job " + name + (is_paused ? " paused" : " resumed");
  RUTILE_ASSIGN_OR_RETURN(ClusterJob job, ChangeJob(cluster, name, reason, set));
  // A runner that has seen the pause gives its lease up. Otherwise that ends by itself.
  Instant deadline = cluster.Now() + kTakeoverTime;
  while (job.is_paused() && job.has_runner() && cluster.Now() < deadline) {
    const std::uint64_t renewals = job.runner().renewals();
    RUTILE_RETURN_IF_ERROR(cluster.process().Sleep(kJobPollInterval));
    RUTILE_ASSIGN_OR_RETURN(job, GetJob(cluster, name));
    if (job.runner().renewals() != renewals) deadline = cluster.Now() + kTakeoverTime;
  }
  return {};
}

Status DeleteJob(job::Cluster& cluster, const std::string& name) {
  const auto clear = [](ClusterJob* job) {
    job->Clear();
    return Status();
  };
  return ChangeJob(cluster, name, "job " + name + " removed", clear).status();
}

Result<ClusterJob> AwaitJob(job::Cluster& cluster, const std::string& name,
                            const std::function<Result<bool>(const ClusterJob&)>& has_started,
                            bool heeds_errors, Duration limit) {
  for (const Instant deadline = cluster.Now() + std::min(limit, cluster.timeout());;) {
    RUTILE_ASSIGN_OR_RETURN(ClusterJob job, GetJob(cluster, name));
    RUTILE_ASSIGN_OR_RETURN(const bool is_done, has_started(job));
    if (is_done) return job;
    if (heeds_errors && !job.errors().empty()) {
      return Status(Code::kFailedPrecondition, Printable(job.errors().begin()->second, 1024));
    }
    if (cluster.Now() >= deadline) {
      return Status(Code::kDeadlineExceeded, "the job " + name + " has not got that far in time");
    }
    RUTILE_RETURN_IF_ERROR(cluster.process().Sleep(kJobPollInterval));
  }
}

}  // namespace rutile::cluster_job
