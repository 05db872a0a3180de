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

// A region is cut into parts by an entry of its log. No data move: each member writes the
// descriptors of the parts, and leads or follows them from then on as groups of their own.
//
// The last part keeps the region's id, its log and its members. The others are new: they have the
// same stores, and peers with ids that nobody had before.

// Where the log of a group begins that no snapshot began. All of its first members have the state
// machine at this place; whoever comes later has nothing, and cannot be brought there by entries:
// it must get a snapshot, with the descriptor.
inline constexpr LogId kFirstOfGroup{Term(1), Index(1)};

// From so many new parts on, all members lead some from the start, and placement scatters them.
inline constexpr std::size_t kManyParts = 16;

// The payload of the entry; docs/formats/command.md.
struct SplitCommand {
  struct Part {
    std::string end_key = {};  // Begins where the one before ends.
    RegionId region = {};
    std::vector<PeerId> peers = {};  // In the order of the region's.
  };
  RegionEpoch epoch = {};  // The proposer's: all of it must be the region's when it is applied.
  std::vector<Part> parts = {};
};
std::string EncodeSplit(const SplitCommand& split);
// Whether a command of a region is one; the others are as EncodeCommand() has them.
bool IsSplit(std::string_view payload);
Result<SplitCommand> DecodeSplit(std::string_view bytes);

// What the region becomes, in the order of keys: the new ones, and last the one that keeps its id.
// The versions of all are the same, and higher than the region's.
std::vector<Region> PartsOf(const Region& region, const SplitCommand& split);

// How many ids a split at so many keys takes: for each new region one, and one for each peer.
std::uint64_t IdsForSplit(const Region& region, std::size_t keys);
// The command for a split at `keys`, with ids from `first_id` on. kFailedPrecondition, if the
// region cannot be cut there: they must lie within it, each behind the one before.
Result<SplitCommand> PlanSplit(const Region& region, const std::vector<std::string>& keys,
                               std::uint64_t first_id);

// The changes to a region's descriptor that have been applied since some earlier point.
struct RegionUpdate {
  std::shared_ptr<const Region> region = {};  // The newest descriptor, or null if nothing changed.
  std::vector<Region> children = {};          // The regions that were split off, oldest first.

  bool empty() const { return region == nullptr; }
  // Adds a later update, which is not empty.
  void Append(RegionUpdate later);
};

// How a request for one ended: with the parts, in the order of keys, the one that keeps the
// region's id last. Of the statuses kUnavailable is worth another try, kFailedPrecondition says
// what makes no sense.
using SplitOutcome = std::variant<std::vector<Region>, RegionError, Status>;
using SplitDone = UniqueFunction<void(SplitOutcome)>;

}  // namespace rutile::store
