#pragma once

#include "transfer/cluster_jobs/run.h"

namespace rutile::standby {

// The body of the job that makes a cluster follow its primary; see docs/operate/standby.md. It
// takes the standby's fence over, runs a KeyStream for each kind of keys, and copies the primary's
// keyspaces, users and settings whenever they change.
Status RunStandby(cluster_job::Run& run);

}  // namespace rutile::standby
