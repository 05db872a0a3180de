#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "job/cluster.h"
#include "proto/rutile/jobs.pb.h"

// Reads and changes the jobs that a cluster runs. Each is one record in placement; see
// docs/internals/formats/cluster-jobs.md.
namespace rutile::cluster_job {

// A runner may work for this long after it has begun a successful renewal.
inline constexpr Duration kLeaseTime = Seconds(8);
// Others take over once they have seen no renewal for this long.
inline constexpr Duration kTakeoverTime = Seconds(11);

// Returns the jobs, ordered by name.
Result<std::vector<ClusterJob>> ListJobs(job::Cluster& cluster);
// Returns kNotFound if there is no such job.
Result<ClusterJob> GetJob(job::Cluster& cluster, const std::string& name);

// Changes a job like job::ChangeRecord(), and returns the result. A job without a name does not
// exist, so clearing it deletes the job.
Result<ClusterJob> ChangeJob(job::Cluster& cluster, const std::string& name,
                             const std::string& reason,
                             const std::function<Status(ClusterJob*)>& change,
                             Duration limit = Duration::max());
Status NoSuchJob(const std::string& name);

// Lets the nodes run a job, or keeps them from it. A pause returns once no node works on it.
Status SetPaused(job::Cluster& cluster, const std::string& name, bool is_paused);
// Deletes a job. REQUIRES: no runner holds its lease.
Status DeleteJob(job::Cluster& cluster, const std::string& name);

// Waits until `has_started` accepts the job. If it `heeds_errors`, it fails with the first one that
// the runner reports.
Result<ClusterJob> AwaitJob(job::Cluster& cluster, const std::string& name,
                            const std::function<Result<bool>(const ClusterJob&)>& has_started,
                            bool heeds_errors, Duration limit = Duration::max());

}  // namespace rutile::cluster_job
