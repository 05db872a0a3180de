#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/key_range.h"
#include "placement/cluster/route_table.h"
#include "placement/etcd/etcd_store.h"

namespace rutile::schedule {

// Keeps the regions in some key ranges from being merged or rebalanced until it expires. TiDB asks
// for this while it ingests an index or a table.
struct SchedulingPause {
  std::vector<KeyRange> ranges = {};
  std::uint64_t expires_at_ms = 0;  // In the cluster's wall time.
  std::int64_t index = 0;           // PD's priority among label rules.

  friend bool operator==(const SchedulingPause&, const SchedulingPause&) = default;
};

// Gives some key ranges their own regions: these are split at the ranges' boundaries, and not
// merged across them. TiCDC asks for this with the label data-type=meta, so that locks in tables do
// not delay the resolved timestamp of TiDB's schema.
struct IsolationRule {
  std::vector<KeyRange> ranges = {};
  std::int64_t index = 0;  // PD's priority among label rules.

  friend bool operator==(const IsolationRule&, const IsolationRule&) = default;
};

// The key is the rule id.
using IsolationRules = std::map<std::string, IsolationRule>;

// The priority of a group of placement rules. TiDB configures one for TiFlash when it starts. The
// first change of placement::RuleSet moves the groups there.
struct RuleGroup {
  std::int64_t index = 0;
  bool overrides = false;

  friend bool operator==(const RuleGroup&, const RuleGroup&) = default;
};

// The scheduling settings that clients have made through PD's HTTP API.
//
// They are stored under one etcd key and replaced by compare-and-put, a command that every cluster
// version has. docs/internals/formats/placement.md gives the encoding.
struct SchedulingRules {
  static constexpr char kKey[] = "/rutile/scheduling_rules";
  static constexpr std::size_t kMaxEncodedBytes = std::size_t{256} << 10;

  std::map<std::string, SchedulingPause> pauses = {};  // The key is the rule id.
  std::map<std::string, RuleGroup> groups = {};        // The key is the group id.
  // How many merges one planning pass may start. If it is absent, the planner's default applies.
  std::optional<std::uint64_t> merge_limit = {};
  // These need cluster version 6, because earlier nodes cannot decode a value that has any. No id
  // is also in `pauses`.
  IsolationRules isolations = {};

  friend bool operator==(const SchedulingRules&, const SchedulingRules&) = default;
};

std::string EncodeSchedulingRules(const SchedulingRules& rules);
std::optional<SchedulingRules> DecodeSchedulingRules(std::string_view bytes);

// Returns the stored rules without the pauses that have expired. An etcd client can overwrite the
// value, so one that does not decode counts as no rules.
SchedulingRules ReadSchedulingRules(const placement::EtcdStore& etcd, std::uint64_t now_ms);

// Returns the positions of the regions that overlap a pause. REQUIRES: `routes` is in key order.
std::vector<std::uint32_t> FindPausedRegions(const SchedulingRules& rules,
                                             std::span<const placement::Route> routes);

// Returns the keys at which `rules` need a region boundary.
std::set<std::string> IsolationBoundaries(const IsolationRules& rules);

}  // namespace rutile::schedule
