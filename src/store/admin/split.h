#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "base/task.h"
#include "store/region/region.h"
#include "store/region/region_error.h"

namespace rutile::store {

// A region is split by an entry of its log. No data moves: each member writes the descriptors of
// the child regions, which are independent Raft groups from then on.
//
// The rightmost range keeps the parent's id, log and peers. The other ranges become child regions,
// which are on the same stores and have new region and peer ids.

// The log position at which a bootstrapped region or a child region starts. All initial members
// have their state machine at this position. A peer that is added later starts empty and cannot
// reach this position by replaying the log, so it needs a snapshot, which also carries the
// descriptor.
inline constexpr LogId kInitialLogId{Term(1), Index(1)};

// If a split creates at least this many children, their initial leaders are spread over all
// members, and placement scatters them.
inline constexpr std::size_t kMinChildrenToScatter = 16;

// The payload of a split entry. docs/internals/formats/command.md describes the encoding.
struct SplitCommand {
  struct Child {
    std::string end_key = {};  // A child starts where the previous one ends.
    RegionId region = {};
    std::vector<PeerId> peers = {};  // In the order of the parent's peers.
  };
  // The epoch at proposal time. The split is rejected unless both counters still match when it is
  // applied.
  RegionEpoch epoch = {};
  std::vector<Child> children = {};
};
std::string EncodeSplit(const SplitCommand& split);
// Returns whether `payload` is a SplitCommand.
bool IsSplit(std::string_view payload);
Result<SplitCommand> DecodeSplit(std::string_view bytes);

// Returns the regions that result from `split`, in key order: first the children, then the parent.
// All have the same epoch version, which is higher than that of `region`.
std::vector<Region> RegionsAfterSplit(const Region& region, const SplitCommand& split);

// Returns how many ids a split at `keys` keys needs: one for each child and one for each of its
// peers.
std::uint64_t IdsForSplit(const Region& region, std::size_t keys);
// Builds the command for a split at `keys`, using ids from `first_id` on. Returns
// kFailedPrecondition unless the keys are strictly increasing and inside the region.
Result<SplitCommand> PlanSplit(const Region& region, const std::vector<std::string>& keys,
                               std::uint64_t first_id);

// The changes to a region's descriptor that have been applied since some earlier point.
struct RegionUpdate {
  std::shared_ptr<const Region> region = {};  // The newest descriptor, or null if nothing changed.
  std::vector<Region> children = {};          // The regions that were split off, oldest first.

  bool empty() const { return region == nullptr; }
  // Adds a later update. REQUIRES: !later.empty().
  void Append(RegionUpdate later);
};

// The outcome of a split request. On success it holds the resulting regions in key order, with the
// parent last. kUnavailable means that a retry may succeed, and kFailedPrecondition that the
// request is invalid.
using SplitOutcome = std::variant<std::vector<Region>, RegionError, Status>;
using SplitDone = UniqueFunction<void(SplitOutcome)>;

}  // namespace rutile::store
