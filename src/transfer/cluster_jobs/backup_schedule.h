#pragma once

#include "transfer/cluster_jobs/run.h"

// The job that keeps a location able to restore any time of a retention period. See
// docs/operate/backup.md.
namespace rutile::cluster_job {

// The body of the job. It runs the log backup on one thread. On another, it makes a backup after
// each interval, gap or damage, removes what has expired, and verifies the rest.
Status RunBackupSchedule(Run& run);

}  // namespace rutile::cluster_job
