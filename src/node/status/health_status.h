#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "node/health/health.h"

// The cluster's health as a node reports it. docs/reference/status.md describes the fields.
namespace rutile::node {

// A JSON object whose members keep their order.
template <class Value>
using NamedValues = std::vector<std::pair<std::string, Value>>;

struct OutageStatus {
  std::string effect = {};
  Outage::Extent stops = {};
  Outage::Extent may_stop = {};
  std::optional<bool> can_stop = {};  // It is set only in the answer about particular nodes.
};

struct SurvivalLevel {
  std::string domain = {};
  std::uint64_t domains = 0;
  bool survives = false;
  std::string summary = {};
  NamedValues<OutageStatus> losses = {};
};

// The reason in `unreliable_nodes` for a node that has no other defect. The node does count toward
// a quorum if the other ends of its broken links are stopped.
inline constexpr char kHasBrokenLink[] =
    "has a broken link to another node, or could not connect to it again";

struct SurvivalStatus {
  std::vector<SurvivalLevel> levels = {};
  std::map<std::string, std::string> unreliable_nodes = {};  // The reason, by node name.

  // Returns whether there is a reason against `node` that holds whichever nodes are stopped.
  bool IsInDoubt(const std::string& node) const;
};

struct ListedProblem {
  std::string kind = {};
  std::string node = {};
  std::string what = {};
  std::string action = {};
};

struct HealthStatus {
  bool healthy = false;
  std::vector<ListedProblem> problems = {};
  std::vector<ListedProblem> warnings = {};
  bool ready = false;
  std::string not_ready_reason = {};
  std::optional<SurvivalStatus> survival = {};  // Releases without placement rules omit it.
};

OutageStatus ToOutageStatus(const Outage& outage);
HealthStatus ToHealthStatus(const Health& health);
// Returns the problems and the warnings. The severity kNotReady comes back as kUnhealthy.
std::vector<HealthProblem> ProblemsOf(const HealthStatus& status);

}  // namespace rutile::node
