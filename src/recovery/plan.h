#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "recovery/survey.h"

// Decides what a recovery must do, as pure functions of the survivors' surveys. Every store without
// a survey counts as lost. docs/design/recovery.md explains the rules.
namespace rutile::recovery {

// Keys that continue from one surviving replica, without what only lost nodes had.
struct SalvagedRange {
  RegionId region = {};
  KeyRange keys = {};
  StoreId store = {};
  LogId last = {};  // The last entry whose effect is kept.
  Index committed = {};
  bool is_stale = false;  // The replica is known to have missed a split or a merge.
};

// Keys of which no survivor has a replica.
struct LostRange {
  RegionId region = {};  // Zero if no survivor knows which region had them.
  KeyRange keys = {};

  friend bool operator==(const LostRange&, const LostRange&) = default;
};

// A replica of a region without a quorum is removed. A new region takes over each range in `kept`.
struct Replacement {
  StoreId store = {};
  RegionId region = {};
  PeerId peer = {};
  store::RegionEpoch epoch = {};
  std::vector<KeyRange> kept = {};

  friend bool operator==(const Replacement&, const Replacement&) = default;
};

// A replica must apply the rest of its log before any replica is replaced.
struct Replay {
  StoreId store = {};
  RegionId region = {};
};

struct Plan {
  // The replica that takes over placement, if that has no quorum.
  std::optional<SalvagedRange> placement = {};
  // These two are in key order and disjoint. All other keys are in regions that have a quorum.
  std::vector<SalvagedRange> salvaged = {};
  std::vector<LostRange> lost = {};

  std::vector<Replay> replays = {};
  std::vector<Replacement> replacements = {};
  // The version for new regions. It is above any that a route or a client's cache can hold.
  std::uint64_t version = 0;
  // Placement must not grant ids or timestamps below these after it is taken over.
  std::uint64_t min_next_id = 0;
  std::uint64_t min_timestamp_ms = 0;

  // Why a later plan may save more, if it may. Replicas are still catching up.
  std::string unsettled = {};
  // Why the replacements must not be carried out yet, if they must not.
  std::string blocked = {};
  // The number of entries that regions without a quorum have yet to apply.
  std::uint64_t backlog = 0;

  bool empty() const { return !placement && replacements.empty() && lost.empty(); }
};

enum class Patience : std::uint8_t {
  kWait,
  // Replicas have stopped making progress, so the plan counts only on what they have applied.
  kExhausted,
};

// Fails if no survivor has placement's data.
Result<Plan> MakePlan(const std::vector<NodeSurvey>& survivors, Patience patience);

// Returns the ranges that have a probed leader to which the routes of all survivors lead.
std::vector<KeyRange> FindServedRanges(const std::vector<NodeSurvey>& survivors);

}  // namespace rutile::recovery
