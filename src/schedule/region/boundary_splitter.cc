#include "schedule/region/boundary_splitter.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "placement/rules/policy_map.h"
#include "store/store.h"

namespace rutile::schedule {
namespace {

constexpr int kTicksPerBoundaryCheck = 10;
// These bound the size of a Raft entry, and the number of elections that a store starts each
// second.
constexpr std::size_t kMaxBoundariesPerSplit = 256;
constexpr std::size_t kMaxBoundarySplits = 16;

}  // namespace

void BoundarySplitter::Start() {
  deps_.executor.PostAfter(short_ticks_ > 0 ? Milliseconds(25) : Seconds(1), [this] { OnTimer(); });
}

void BoundarySplitter::OnTimer() {
  Start();
  const auto rules_before =
      std::exchange(rules_, PoliciesOf(*deps_.placement.View(), deps_.placement.replicas()));
  const auto keyspaces_before = std::exchange(keyspaces_, deps_.splitter.keyspace_bounds());
  const bool is_starting = short_ticks_ > 0;
  if (is_starting) --short_ticks_;
  if (rules_->ranges.size() == 1 && keyspaces_.empty()) return;
  const bool is_unchanged = rules_before == rules_ && keyspaces_before == keyspaces_;
  if (is_unchanged && !is_starting && --ticks_until_check_ > 0) return;
  for (const store::LeaseState& replica : deps_.store.ListLeaderLeaseStates()) {
    if (splitting_.size() < kMaxBoundarySplits) Split(*replica.region);
  }
  ticks_until_check_ = splitting_.empty() ? kTicksPerBoundaryCheck : 0;
}

void BoundarySplitter::Split(const store::Region& region) {
  std::vector<std::string> keys;
  auto range = std::ranges::upper_bound(rules_->ranges, region.start_key, {},
                                        &placement::PolicyMap::Range::start_key);
  for (; range != rules_->ranges.end() && keys.size() < kMaxBoundariesPerSplit &&
         region.Contains(range->start_key);
       ++range) {
    keys.push_back(range->start_key);
  }
  const bool is_for_rule = !keys.empty();
  // A later check finds the bounds of keyspaces in the children.
  if (!is_for_rule)
    keys = keyspaces_.Between(region.start_key, region.end_key, kMaxBoundariesPerSplit);
  if (keys.empty() || !splitting_.insert(region.id).second) return;
  deps_.splitter.Split(
      {.region = region.id, .epoch = region.epoch}, std::move(keys),
      [this, id = region.id](const store::SplitOutcome&) {
        deps_.executor.Post([this, id] { splitting_.erase(id); });
      },
      is_for_rule ? "placement rule" : "keyspace");
}

}  // namespace rutile::schedule
