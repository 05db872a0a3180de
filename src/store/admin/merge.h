#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"
#include "store/region/region.h"

namespace rutile::store {

// The rules of a region merge, as pure functions of descriptors. The source region is merged into
// its right neighbor, the target. No data moves, and the target's log alone decides whether the
// merge happens. See docs/internals/merge.md.

// The payload of a log entry for one merge step. docs/internals/formats/command.md describes the
// encoding.
struct MergeCommand {
  enum class Kind : std::uint8_t {
    // In the source's log: freezes the source, which stops serving requests.
    kPrepare = 1,
    // In the target's log: takes over the source's keys. It is proposed only when every member is
    // ready.
    kCommit = 2,
    // In the target's log: only raises the epoch, so that a later kCommit for the old epoch is
    // rejected.
    kBumpEpoch = 3,
    // In the source's log: resumes serving. It is proposed only on MergeOutcome::kAborted.
    kRollback = 4,
  };
  Kind kind = Kind::kBumpEpoch;
  // The epoch of the region whose log holds the entry. In any other epoch the entry has no effect.
  RegionEpoch epoch = {};
  Region other = {};  // The target for kPrepare, and the frozen source for kCommit.
  // Makes kPrepare set PendingMerge::last_peer. It needs cluster version 8.
  bool records_last_peer = false;
};

std::string EncodeMerge(const MergeCommand& command);
// Returns whether `payload`, from the log of `region`, is a MergeCommand.
bool IsMerge(RegionId region, std::string_view payload);
Result<MergeCommand> DecodeMerge(std::string_view bytes);

// Returns whether `target` is the right neighbor of `source`, both have the same roles on the
// same stores, and neither is already merging or in a joint configuration.
bool CanMerge(const Region& source, const Region& target);
// Returns the descriptor after `command`, or nullopt if the command has no effect. A command that
// takes effect always raises the epoch.
std::optional<Region> RegionAfter(const Region& region, const MergeCommand& command);
// Returns the descriptor for the tombstone of a frozen source whose merge has been committed.
Region AsMergedSource(Region source);

// The known outcome of a prepared merge. kAborted means that a rollback is safe: the target can no
// longer commit the merge, and has not committed it if the source still has a quorum.
enum class MergeOutcome : std::uint8_t { kUnknown, kCommitted, kAborted };
// Returns what `target` proves about the merge of the frozen `source`. It may be a descriptor that
// any store has applied at any time.
MergeOutcome InferMergeOutcome(const Region& source, const Region& target);

// Describes a merge target that is about to take over the source's key range on this store.
struct RangeExpansion {
  Region target = {};  // The target's descriptor after the merge.
  // The source whose local data the target takes over by applying a log entry. It is nullopt if a
  // snapshot brings all the data instead.
  std::optional<Region> source = {};
};
// The result of moving a key range from the source to the target within one store. kSourceLost
// means that the source's data is not available on this store.
enum class RangeTransfer : std::uint8_t { kComplete, kSourceLost };

}  // namespace rutile::store
