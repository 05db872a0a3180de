#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/backoff.h"
#include "transfer/cluster_jobs/host.h"
#include "transfer/cluster_jobs/run.h"

namespace rutile::cluster_job {

// Decides which of the cluster's jobs one node runs.
//
// Every node has one. It starts a Run for each job that has no runner, or whose runner has stopped
// renewing its lease, and placement lets one of the nodes win. It compares no clocks. After a
// failure it waits, so that another node gets its turn.
//
// Not thread-safe.
class Supervisor {
 public:
  // `host` outlives the object.
  explicit Supervisor(Host& host) : host_(host) {}
  // Interrupts the runs, gives them a moment to hand their jobs on, and waits for their threads.
  ~Supervisor();
  Supervisor(const Supervisor&) = delete;
  Supervisor& operator=(const Supervisor&) = delete;

  // The owner calls this about once a second, with the jobs as the node knows them. It does not
  // block. It returns the reasons why this node cannot run some of them.
  std::vector<std::string> Tick(const std::vector<ClusterJob>& jobs);

 private:
  struct Slot {
    std::unique_ptr<Run> run = {};
    std::string checked = {};  // The result of Host::Check() with which `run` has started.
    std::string runner = {};   // The serialized runner that was first seen at `seen_at`.
    Instant seen_at = {};
    Instant not_before = {};
    Backoff pauses = {Seconds(3), Seconds(12)};
  };

  void Supervise(const ClusterJob& job, const Result<std::string>& checked, Slot* slot);

  Host& host_;
  std::map<std::string, Slot> slots_;
};

}  // namespace rutile::cluster_job
