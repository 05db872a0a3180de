#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "placement/rules/failure_domains.h"
#include "placement/rules/policy.h"

namespace rutile::placement {

struct State;

// The placement rules and table attributes of a cluster, compiled into disjoint key ranges. Regions
// are split at the start of each range, and never merged across it.
struct PolicyMap {
  struct Range {
    std::string start_key = {};      // It is encoded like a region boundary.
    std::uint32_t policy = 0;        // The index in `policies`.
    bool denies_merge = false;       // The range has the attribute merge_option=deny.
    bool denies_scheduling = false;  // It has schedule=deny, which is a pause that never expires.
  };

  // These are distinct, and their label keys are in lowercase. The first one has only the default
  // rule, even if no range uses it. A rule without location labels has inherited the default's.
  std::vector<Policy> policies = {};
  // For each rule of each policy, this has the "GROUP/ID" of one rule that it stands for.
  std::vector<std::vector<std::string>> names = {};
  std::vector<Range> ranges = {};  // They are sorted, and the first starts at the empty key.
  FailureDomains domains = {};

  const Range& Find(std::string_view key) const;
};

// Returns the compiled rules of `state`, whose default rule has `replicas` voters. The result is
// cached until the rules change. Thread-safe.
std::shared_ptr<const PolicyMap> PoliciesOf(const State& state, std::uint64_t replicas);

}  // namespace rutile::placement
