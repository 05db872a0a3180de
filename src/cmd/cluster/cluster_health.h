#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "base/status.h"
#include "cmd/client_session.h"
#include "cmd/cluster/node_status.h"
#include "node/health/health.h"

namespace rutile::cmd {

// The verdict of `rutile status` and `rutile node list`.
struct ClusterHealth {
  std::vector<MemberAnswer> members = {};
  node::Health health = {};
  // The index of the member whose view of the cluster counts. It is absent if none answered.
  std::optional<std::size_t> primary = {};
};

// Combines the nodes' own verdicts. The view of placement's leader counts, or else that of the
// first node that answered. Every other node adds what it knows about itself, and a node that does
// not answer is a problem. Earlier releases give no verdict, so their status is judged instead.
ClusterHealth CombineHealth(std::vector<MemberAnswer> members);

// Asks all members and combines their answers. If a node has only just started, this waits up to
// three seconds for it to become ready.
Result<ClusterHealth> AskHealth(ClientSession& session, const ClientFlags& flags,
                                node::StatusScope scope);

// Returns "what: action" for each warning, or for each problem that is not a warning.
std::vector<std::string> DescribeWarnings(const node::Health& health);
std::vector<std::string> DescribeProblems(const node::Health& health);

// Prints the warnings and the verdict with its problems.
void PrintHealth(const node::Health& health, const std::vector<std::string>& warnings);
int ExitCodeOf(const node::Health& health);
// Prints the error of AskHealth() and returns the exit code.
int FailWithoutVerdict(const Status& status);

}  // namespace rutile::cmd
