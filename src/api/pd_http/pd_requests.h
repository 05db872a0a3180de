#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "placement/rules/rule.h"
#include "schedule/plan/affinity_groups.h"
#include "schedule/plan/scheduling_rules.h"

// Parsers for the JSON bodies of PD's HTTP routes. They are pure functions that run in linear time
// and do not throw. They return kInvalidArgument for a malformed body, and kUnimplemented for a
// change that Rutile cannot make.
namespace rutile::rpc {

// Changes to the label rules. Deletions are applied first, and no id is in two of the maps.
struct LabelRulePatch {
  std::vector<std::string> deletes = {};
  std::map<std::string, schedule::SchedulingPause> sets = {};
  schedule::IsolationRules isolations = {};
  std::map<std::string, placement::LabelRule> attributes = {};
};

// A rule with schedule=deny and a TTL, which counts from `now_ms`, is a pause. No other may have a
// TTL.
Result<LabelRulePatch> ParseLabelRule(std::string_view body, std::uint64_t now_ms);
Result<LabelRulePatch> ParseLabelRulePatch(std::string_view body, std::uint64_t now_ms);
Result<std::vector<std::string>> ParseRuleIds(std::string_view body);

// Each group must have exactly one key range, as those of TiDB do.
Result<schedule::AffinityGroups> ParseAffinityGroups(std::string_view body,
                                                     std::uint64_t now_seconds);

struct AffinityGroupDeletion {
  std::vector<std::string> ids = {};
  bool is_forced = false;
};
Result<AffinityGroupDeletion> ParseAffinityGroupDeletion(std::string_view body);

// Values by the names in schedule::TemporaryLimits.
using LimitValues = std::map<std::string, std::uint64_t>;
// Parses configuration items that have a TTL. Their names may have the prefix "schedule.". A
// removal carries the items' earlier values, which are not needed.
Result<LimitValues> ParseTemporaryConfig(std::string_view body, bool is_removal);

// Returns for how many seconds a scheduler is to pause. Zero resumes it.
Result<std::uint64_t> ParseSchedulerDelay(std::string_view body);

struct TimestampReset {
  std::uint64_t timestamp = 0;
  bool is_forced = false;  // PD's force-use-larger.
};
Result<TimestampReset> ParseTimestampReset(std::string_view body);

// Returns the store that is to lose its leaders.
Result<StoreId> ParseEvictLeaderScheduler(std::string_view body);

// An operator that `pd-ctl operator add` asks for. Fields that its kind does not use are zero.
struct OperatorRequest {
  enum class Kind : std::uint8_t {
    kTransferLeader,
    kTransferPeer,
    kAddPeer,
    kAddLearner,
    kRemovePeer,
    kSplit,
    kMerge,
    kScatter,
  };
  Kind kind = Kind::kTransferLeader;
  RegionId region = {};
  StoreId from = {};  // The store that loses its replica.
  StoreId to = {};    // The store that gains a replica or the leadership.
  RegionId merge_into = {};
  std::optional<std::string> split_key = {};  // Without it, the region is split in half.
};
Result<OperatorRequest> ParseOperator(std::string_view body);

// The regions to scatter: those in a range of stored keys if there is one, and otherwise `ids`.
struct ScatterRequest {
  std::optional<std::pair<std::string, std::string>> range = {};
  std::vector<RegionId> ids = {};
};
Result<ScatterRequest> ParseScatter(std::string_view body);

struct NewKeyspace {
  std::string name = {};
  std::map<std::string, std::string> config = {};
};
Result<NewKeyspace> ParseNewKeyspace(std::string_view body);

// Selects entries of the history of hot regions. An empty set matches everything.
struct HotHistoryFilter {
  std::uint64_t start_ms = 0;
  std::uint64_t end_ms = UINT64_MAX;
  std::set<std::uint64_t> regions = {};
  std::set<std::uint64_t> stores = {};
  std::set<std::uint64_t> peers = {};
  std::set<bool> is_leader = {};
  std::set<bool> is_learner = {};
  std::set<std::string> types = {};  // A type is "read" or "write".
};
// An empty body selects everything.
Result<HotHistoryFilter> ParseHotHistoryFilter(std::string_view body);

// Parses a duration in Go's notation, such as "1m30s", into milliseconds. It rounds up.
std::optional<std::uint64_t> ParseGoMillis(std::string_view text);
// The same for a positive duration of at most a year.
Result<std::uint64_t> ParseTtlMillis(std::string_view text);

}  // namespace rutile::rpc
