#include "placement/rules/policy_map.h"

#include <algorithm>
#include <functional>
#include <iterator>

#include "placement/rules/rule_set.h"

namespace rutile::placement {

const PolicyMap::Range& PolicyMap::Find(std::string_view key) const {
  return *std::prev(std::ranges::upper_bound(ranges, key, std::less<>(), &Range::start_key));
}

std::shared_ptr<const PolicyMap> PoliciesOf(const State& state, std::uint64_t replicas) {
  return RuleSet::Of(state).Policies(replicas);
}

}  // namespace rutile::placement
