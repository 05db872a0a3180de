#pragma once

#include <string>
#include <vector>

#include "base/status.h"
#include "node/health/health.h"

namespace rutile::cmd {

// Returns "what: action" for each warning, or for each problem that is not a warning.
std::vector<std::string> DescribeWarnings(const node::Health& health);
std::vector<std::string> DescribeProblems(const node::Health& health);

// Prints the warnings and the verdict with its problems.
void PrintHealth(const node::Health& health, const std::vector<std::string>& warnings);
int ExitCodeOf(const node::Health& health);
// Prints the error of FetchHealth() and returns the exit code.
int FailWithoutVerdict(const Status& status);

}  // namespace rutile::cmd
