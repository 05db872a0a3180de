#include "cmd/jobs/job_text.h"

#include <fmt/core.h>

#include <nlohmann/json.hpp>

#include "api/admin/job_status.h"
#include "base/json.h"
#include "cmd/commands.h"
#include "cmd/json_output.h"
#include "node/status/status_codec.h"

namespace rutile::cmd {

std::string FormatJob(const node::ListedJob& job) {
  return fmt::format("{} ({}{}): {}", job.name, job.state,
                     job.node.empty() ? "" : " on " + job.node, job.summary);
}

std::string FormatFence(const node::ListedFence& fence) {
  return fmt::format("{}: {}, for {}", fence.name, fence.keys, fence.description);
}

void PrintJobs(const std::vector<ClusterJob>& jobs, std::uint64_t now_ms, bool as_json) {
  nlohmann::ordered_json all = nlohmann::ordered_json::array();
  for (const ClusterJob& job : jobs) {
    const node::ListedJob listed = rpc::DescribeJob(job, now_ms);
    all.push_back(ParseJson<nlohmann::ordered_json>(ToJson(listed)));
    if (as_json) continue;
    PrintLine(FormatJob(listed));
    for (const std::string& error : listed.errors) PrintLine("  error in " + error);
  }
  if (as_json) PrintJson(nlohmann::ordered_json{{"jobs", all}});
}

}  // namespace rutile::cmd
