#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "node/status/node_status.h"
#include "proto/rutile/jobs.pb.h"

namespace rutile::cmd {

// These return the line by which `rutile status` and the listings show a job or a fence.
std::string FormatJob(const node::ListedJob& job);
std::string FormatFence(const node::ListedFence& fence);

// Prints `jobs` with their errors. `now_ms` is the cluster's time.
void PrintJobs(const std::vector<ClusterJob>& jobs, std::uint64_t now_ms, bool as_json);

}  // namespace rutile::cmd
