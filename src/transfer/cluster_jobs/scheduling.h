#pragma once

#include <string>

#include "job/cluster.h"
#include "proto/rutile/jobs.pb.h"

// Sets up and ends scheduled backups, as a client.
namespace rutile::cluster_job {

// Fails if a running node cannot use the location, or if another job has the name or the location.
Status CheckSchedule(job::Cluster& cluster, const std::string& name,
                     const BackupSchedule& schedule);
// Creates the job `name`, or changes its schedule. REQUIRES: CheckSchedule() has accepted it.
Status ScheduleBackups(job::Cluster& cluster, const std::string& name,
                       const BackupSchedule& schedule);
// Stops and deletes the job, and releases the GC barrier of its log backup. The files stay.
Status CancelBackups(job::Cluster& cluster, const ClusterJob& job);

}  // namespace rutile::cluster_job
