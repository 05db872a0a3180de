#pragma once

#include <cstdint>
#include <vector>

#include "base/diagnostics/problem.h"
#include "node/status/node_status.h"
#include "placement/etcd/etcd_store.h"
#include "proto/rutile/jobs.pb.h"

// Describes the jobs that the cluster runs, from their records alone. So a job is reported as
// failing even if no node runs it. `now_ms` is the cluster's time.
namespace rutile::rpc {

// Returns the jobs in placement's `values`, ordered by name.
std::vector<ClusterJob> ReadClusterJobs(const placement::EtcdStore& values);

node::ListedJob DescribeJob(const ClusterJob& job, std::uint64_t now_ms);
std::vector<node::ListedJob> DescribeJobs(const placement::EtcdStore& values, std::uint64_t now_ms);

// Returns a warning for each job that fails, has no runner, is paused, or is a standby that lags.
std::vector<Problem> FindJobProblems(const ClusterJob& job, std::uint64_t now_ms);

}  // namespace rutile::rpc
