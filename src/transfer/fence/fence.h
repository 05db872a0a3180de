#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "codec/fences.h"
#include "job/cluster.h"
#include "job/work.h"
#include "proto/rutile/backup.pb.h"

// Raises and lifts write fences; see docs/operate/fences.md. A fence outlives the process that has
// raised it, so that applications stay away from the keys of an interrupted job.
namespace rutile::fence {

struct Options {
  std::string name = {};
  std::string description = {};  // It completes "the keys are fenced for".
  std::vector<BackupRange> ranges = {};
  bool takes_over = false;  // It removes other jobs' fences that overlap.
  // It runs after each read of the fences, and an error keeps them from being changed. Whoever
  // first makes it fail, and then raises the fence, cannot be overtaken.
  std::function<Status()> check = [] { return Status(); };
};

// Makes the ranges reject all writers but `cluster`, including earlier runs of the same job. When
// it returns, all other writes and the transactions that were prewritten have ended. The result is
// a timestamp at which the keys had the state in which the job's first run found them.
//
// Returns kUnimplemented if the cluster has no fences, and kFailedPrecondition if another fence
// overlaps. After any other error, the fence may be up.
Result<std::uint64_t> Raise(job::Cluster& cluster, const Options& options,
                            const job::WorkOptions& work);
// Acts like Raise(), but returns zero if the cluster has no fences or the user may not raise one.
Result<std::uint64_t> RaiseIfPossible(job::Cluster& cluster, const Options& options,
                                      const job::WorkOptions& work);

// Removes the fence if it exists. When it returns, the nodes that respond accept writes again.
// `successors` take its place at the same moment.
Status Lift(job::Cluster& cluster, const std::string& name,
            const std::vector<codec::Fence>& successors = {});
// Removes the fences that overlap `ranges`, as a job does that takes them over but raises none.
Status LiftOverlapping(job::Cluster& cluster, const std::vector<BackupRange>& ranges);

// Returns the same name for all jobs of a `kind` that change exactly these ranges.
std::string NameFor(const std::string& kind, const std::vector<BackupRange>& ranges);

}  // namespace rutile::fence
