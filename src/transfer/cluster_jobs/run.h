#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "base/mutex.h"
#include "job/cluster.h"
#include "job/work.h"
#include "transfer/cluster_jobs/host.h"
#include "transfer/cluster_jobs/leased_process.h"

namespace rutile::cluster_job {

// One period in which a node runs a job. On a thread of its own, it claims the job's lease, renews
// it while the job's body runs, and then gives it up.
//
// Thread-safe.
class Run {
 public:
  // It works until the process is interrupted. An earlier return lets any node try again.
  using Body = std::function<Status(Run&)>;

  // The claim succeeds only if the job still has the runner that `seen` has. `host` outlives this.
  Run(Host& host, ClusterJob seen, Body body);

  // --- For the owner, whose destruction of this object waits for the thread.

  bool has_ended() const { return has_ended_; }
  bool has_failed() const { return has_failed_; }

  // --- For the body.

  LeasedProcess& process() { return process_; }
  Host& host() { return host_; }
  // Returns the job as it was when this run claimed it.
  const ClusterJob& claimed() const { return claimed_; }
  // Returns whether a command has reconfigured `job` since this run claimed it.
  bool IsSupersededBy(const ClusterJob& job) const {
    return job.generation() != claimed_.generation();
  }
  const std::shared_ptr<job::Cluster>& cluster() const { return cluster_; }
  job::WorkOptions work();
  // Changes the job's record durably and renews the lease. It fails if the lease is lost.
  Status Update(const std::function<void(ClusterJob*)>& change = [](ClusterJob*) {});
  // Shows `status` as the current outcome of `activity`, from the next renewal on.
  void Report(const std::string& activity, const Status& status);
  // Interrupts the body's threads. Unless `error` is OK or follows an interruption, the run has
  // failed with it.
  void End(const Status& error);

 private:
  Status Execute(const Body& body);
  // Returns false if another node was faster, or the job has changed.
  Result<bool> Claim();

  Host& host_;
  ClusterJob claimed_;
  const std::uint64_t id_ = host_.process().NewSeed();
  LeasedProcess process_;
  std::shared_ptr<job::Cluster> cluster_;
  Mutex mutex_;
  // An empty message means that the activity has succeeded.
  std::map<std::string, std::string> errors_ GUARDED_BY(mutex_);
  std::atomic<bool> has_failed_ = false;
  std::atomic<bool> has_ended_ = false;
  job::Process::Thread thread_;  // It is declared last, so that it ends first.
};

// The activity under which a run reports the error with which its body has ended. The body clears
// it once it has got under way.
inline constexpr char kStartActivity[] = "start";

}  // namespace rutile::cluster_job
