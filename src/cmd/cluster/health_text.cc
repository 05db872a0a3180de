#include "cmd/cluster/health_text.h"

#include <cstdio>

#include "client/routing/placement_client.h"
#include "cmd/commands.h"

namespace rutile::cmd {
namespace {

std::vector<std::string> DescribeHealthItems(const node::Health& health, bool warnings) {
  std::vector<std::string> lines;
  for (const auto& [problem, name] : health.problems) {
    if ((problem.severity == Problem::Severity::kWarning) != warnings) continue;
    lines.push_back(problem.action.empty() ? problem.what : problem.what + ": " + problem.action);
  }
  return lines;
}

}  // namespace

std::vector<std::string> DescribeWarnings(const node::Health& health) {
  return DescribeHealthItems(health, /*warnings=*/true);
}

std::vector<std::string> DescribeProblems(const node::Health& health) {
  return DescribeHealthItems(health, /*warnings=*/false);
}

void PrintHealth(const node::Health& health, const std::vector<std::string>& warnings) {
  if (!warnings.empty()) std::printf("\nwarnings:\n");
  for (const std::string& warning : warnings) std::printf("- %s\n", warning.c_str());
  std::printf("\n%s\n", health.healthy() ? "healthy" : "not healthy:");
  for (const std::string& problem : DescribeProblems(health)) {
    std::printf("- %s\n", problem.c_str());
  }
}

int ExitCodeOf(const node::Health& health) { return health.healthy() ? kExitOk : kExitUnhealthy; }

int FailWithoutVerdict(const Status& status) {
  const int failed = Fail(status);
  return client::IsDenial(status) ? failed : kExitUnreachable;
}

}  // namespace rutile::cmd
