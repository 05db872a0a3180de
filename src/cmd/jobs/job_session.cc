#include "cmd/jobs/job_session.h"

#include "job/posix/signals.h"
#include "transfer/backup/cluster_calls.h"

namespace rutile::cmd {

Result<std::shared_ptr<job::Cluster>> ConnectForJob(const ClientFlags& flags,
                                                    const std::string& flag) {
  RUTILE_RETURN_IF_ERROR(CheckEndpointsAgree(flags, flag));
  return backup::OpenCluster(job::ThisProcess(), flags.ToOptions());
}

ReportedWork::ReportedWork() {
  progress_.Attach(&options_);
  job::CatchSignals();
}

}  // namespace rutile::cmd
