#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "node/health/health.h"

namespace rutile::node {

// Returns an object with `healthy`, `problems`, `warnings`, `ready` and `not_ready_reason`.
// docs/operations/status.md describes the fields.
std::string HealthJson(const Health& health);
// Returns nothing if `json` is not such an object. A problem of severity kNotReady comes back as
// kUnhealthy.
std::optional<Health> ParseHealthJson(std::string_view json);

}  // namespace rutile::node
