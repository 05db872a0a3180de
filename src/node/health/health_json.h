#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "node/health/health.h"

namespace rutile::node {

// The reason in "unreliable_nodes" for a node that has no other defect. The node does count toward
// a quorum if the other ends of its broken links are stopped.
inline constexpr char kHasBrokenLink[] = "has a broken link to another node";

// Returns an object with `healthy`, `problems`, `warnings`, `ready`, `not_ready_reason` and
// `survival`. docs/reference/status.md describes the fields.
std::string HealthJson(const Health& health);
// Returns nothing if `json` is not such an object. A problem of severity kNotReady comes back as
// kUnhealthy, and `survival` is left empty.
std::optional<Health> ParseHealthJson(std::string_view json);

std::string OutageJson(const Outage& outage);

}  // namespace rutile::node
