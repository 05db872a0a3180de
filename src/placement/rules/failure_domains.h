#pragma once

#include <string>
#include <vector>

#include "placement/cluster/labels.h"
#include "placement/rules/policy.h"

namespace rutile::placement {

// What the placement rules say about the losses that the cluster should survive. Placement's own
// voters follow it, and status reports on it.
struct FailureDomains {
  using Hierarchy = std::vector<std::string>;  // Label keys, widest first.

  // The first one begins with the default rule's labels. None is a prefix of another.
  std::vector<Hierarchy> hierarchies = {{kZoneLabel}};
  // The other labels by which rules choose voters. Like `disk`, they may not be failure domains.
  std::vector<std::string> constrained_labels = {};
  // The rules of the last keys, which usually are all those that have no rule of their own.
  Policy general = {};

  // Adds the labels of a policy that is in use, up to a limit. Its keys are in lowercase.
  void Add(const Policy& policy);
};

}  // namespace rutile::placement
