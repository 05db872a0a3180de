#pragma once

#include <cstddef>
#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <string>
#include <vector>

#include "base/status.h"
#include "cmd/client_session.h"
#include "cmd/cluster/node_status.h"
#include "node/health/health.h"

namespace rutile::cmd {

// The health verdict that `rutile status` and `rutile node list` print.
struct ClusterHealth {
  std::vector<MemberResponse> members = {};
  node::Health health = {};
  // The index in `members` of the node whose view of the cluster is used. It is unset if no node
  // responded.
  std::optional<std::size_t> primary = {};
};

// Combines the nodes' own verdicts. It uses the view of the placement leader, or else that of the
// first node that responded. Every other node adds its own problems, and a node that does not
// respond is a problem. Nodes of earlier releases give no verdict, so one is derived from their
// status.
ClusterHealth CombineHealth(std::vector<MemberResponse> members);

// Queries all members and combines their responses. If a node has only just started, this waits up
// to three seconds for it to become ready.
Result<ClusterHealth> FetchHealth(ClientSession& session, node::StatusScope scope);

// Returns the JSON of the primary's node::Survival, which has no levels if it gave none. Its claims
// are withdrawn if they rely on a node that has not responded, or that says that it is not ready.
nlohmann::json SurvivalOf(const ClusterHealth& cluster);

// Returns whether `unreliable_nodes` of a survival has a reason against the node `name` that holds
// whichever nodes are stopped.
bool IsInDoubt(const nlohmann::json& unreliable_nodes, const std::string& name);

// Returns "what: action" for each warning, or for each problem that is not a warning.
std::vector<std::string> DescribeWarnings(const node::Health& health);
std::vector<std::string> DescribeProblems(const node::Health& health);

// Prints the warnings and the verdict with its problems.
void PrintHealth(const node::Health& health, const std::vector<std::string>& warnings);
int ExitCodeOf(const node::Health& health);
// Prints the error of FetchHealth() and returns the exit code.
int FailWithoutVerdict(const Status& status);

}  // namespace rutile::cmd
