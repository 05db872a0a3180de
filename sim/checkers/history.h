#pragma once

#include <map>
#include <string>
#include <vector>

#include "sim/checkers/linearizability.h"

namespace rutile::sim {

// These functions export a history of register calls, by key, for external linearizability
// checkers. Both formats list invocations and completions by simulated time, in nanoseconds. As
// Jepsen requires, a call that never got a response completes as :info, and its client continues as
// a new process. A compare-and-swap that found another value completes as :fail. Values are [key
// value], or [key [expected new]] for a compare-and-swap.
//
// Returns EDN with one map per line, like Jepsen's history.edn.
std::string HistoryAsEdn(const std::map<std::string, std::vector<RegisterCall>>& history);
// Returns the same events as one JSON array of objects.
std::string HistoryAsJson(const std::map<std::string, std::vector<RegisterCall>>& history);

}  // namespace rutile::sim
