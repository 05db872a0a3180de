#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "recovery/survey.h"

// Plans an unsafe recovery as a pure function of the survivors' surveys. Every store without a
// survey counts as lost. docs/internals/recovery.md explains the rules.
namespace rutile::recovery {

// A key range that is recovered from one surviving replica. Writes that only the lost nodes had are
// lost.
struct RecoveredRange {
  RegionId region = {};
  KeyRange keys = {};
  StoreId store = {};
  LogId last = {};        // The last entry whose effect is kept.
  Index committed = {};   // The highest kept index that is known to be committed.
  bool is_stale = false;  // The replica is known to have missed a split or a merge.
};

// A key range of which no survivor has a replica.
struct LostRange {
  RegionId region = {};  // Zero if no survivor knows which region had the keys.
  KeyRange keys = {};

  friend bool operator==(const LostRange&, const LostRange&) = default;
};

// The removal of one replica of a region without a quorum. A new region takes over the replica's
// data for each range in `kept`.
struct Replacement {
  StoreId store = {};
  RegionId region = {};
  PeerId peer = {};
  store::RegionEpoch epoch = {};
  std::vector<KeyRange> kept = {};

  friend bool operator==(const Replacement&, const Replacement&) = default;
};

// A replica that must apply the rest of its log before any replica is replaced.
struct Replay {
  StoreId store = {};
  RegionId region = {};
};

// The actions that the cluster needs, given one round of surveys.
struct Plan {
  // The replica that takes over placement. It is set only if placement has no quorum.
  std::optional<RecoveredRange> placement = {};
  // `recovered` and `lost` are sorted by key and disjoint. All other keys are in regions that have
  // a quorum.
  std::vector<RecoveredRange> recovered = {};
  std::vector<LostRange> lost = {};

  std::vector<Replay> replays = {};
  std::vector<Replacement> replacements = {};
  // The epoch version for new regions. It exceeds any that a route or a client's cache can hold.
  std::uint64_t version = 0;
  // Placement must not grant ids or timestamps below these after it is taken over.
  std::uint64_t min_next_id = 0;
  std::uint64_t min_timestamp_ms = 0;

  // If not empty, describes a replica that is still catching up, so a later plan may recover more.
  std::string unsettled = {};
  // If not empty, explains why the replacements must not be executed yet.
  std::string blocked = {};
  // The number of entries that regions without a quorum have yet to apply.
  std::uint64_t backlog = 0;

  bool empty() const { return !placement && replacements.empty() && lost.empty(); }
};

// Tells the planner whether to wait for replicas that are still applying or catching up.
enum class CatchUpPolicy : std::uint8_t {
  kWait,
  // Replicas have stopped making progress, so the plan uses only what they have already applied.
  kTimedOut,
};

// Returns the plan for the given surveys. Fails if no survivor has placement's data.
Result<Plan> MakePlan(const std::vector<NodeSurvey>& survivors, CatchUpPolicy policy);

// Returns the ranges whose leader has passed a probe and is the leader in every survivor's routes.
std::vector<KeyRange> FindServedRanges(const std::vector<NodeSurvey>& survivors);

}  // namespace rutile::recovery
