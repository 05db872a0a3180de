#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/id_index.h"
#include "base/ids.h"
#include "base/small_vector.h"
#include "base/status.h"
#include "wal/format/format.h"
#include "wal/wal.h"

namespace rutile::wal {

// A run of consecutive entries with the same term, stored in one payload block on disk.
struct Extent {
  Index first = {};
  Term term = {};
  std::uint32_t count = 0;
  std::uint32_t skip = 0;  // The number of entries in the block before `first`.
  std::uint32_t block_bytes = 0;
  std::uint32_t live_bytes = 0;  // These entries' approximate share of block_bytes.
  std::uint64_t segment = 0;
  std::uint64_t offset = 0;  // The block's offset in the segment.

  Index last() const { return first.Plus(count - 1); }
};
using Extents = SmallVector<Extent, 1>;  // The extents of one item.

// Counts references and live bytes per segment. A segment without references can be purged. Not
// thread-safe.
class SegmentUsage {
 public:
  struct Usage {
    std::uint64_t references = 0;  // Live extents, plus regions whose newest state is here.
    std::uint64_t live_bytes = 0;
  };
  void Add(std::uint64_t segment, std::uint64_t bytes);
  void Remove(std::uint64_t segment, std::uint64_t bytes);
  Usage Get(std::uint64_t segment) const;
  // Returns the segments that have at least one reference.
  const std::map<std::uint64_t, Usage>& segments() const { return by_segment_; }
  std::uint64_t total_live_bytes() const { return total_; }
  std::uint64_t total_references() const;

 private:
  std::map<std::uint64_t, Usage> by_segment_;
  std::uint64_t total_ = 0;
};

// A region's extents, keyed by the index of their last entry. It is a tree because a region may
// have 100,000 extents, and a rewrite replaces some in the middle.
using ExtentMap = std::map<Index, Extent>;
// The memory of one extent, with the tree's node and the allocator's header.
inline constexpr std::uint64_t kIndexBytesPerExtent = sizeof(ExtentMap::value_type) + 40;

// The bounds, state and on-disk locations of one region's log. It holds no payloads.
struct RegionIndex {
  PeerId peer = {};
  LogId base = {};
  LogId last = {};
  ExtentMap extents = {};   // Covers (base, last]. It may have gaps during recovery.
  SegmentUsage usage = {};  // The references held by `extents` and `state`.
  std::string state = {};
  // The segment that holds `state`. If there is no state, the segment of the region's newest item.
  std::uint64_t state_segment = 0;
  // The term and truncation epoch of the newest write token. Rewrites copy them into their items.
  Term mark_term = {};
  std::uint64_t mark_epoch = 0;

  // Returns the term of an entry or of the base, or nullopt if the index is not covered.
  std::optional<Term> TermAt(Index index) const;
  // Returns the extent that contains `index`, or else the first one after it.
  ExtentMap::const_iterator Find(Index index) const { return extents.lower_bound(index); }
};

// The in-memory index of all regions in one WAL stream. The write path and recovery both feed it
// items in log order through Apply(), so they cannot interpret a log differently. Not thread-safe:
// WalImpl guards it with its mutex.
class LogIndex {
 public:
  // Applies an item whose payload block is at `block_offset` in `segment`. Returns kCorruption,
  // with a description of the contradiction, if the item does not follow from the earlier ones. The
  // region's index is then invalid until an item restarts its log.
  Status Apply(const Item& item, std::uint64_t segment, std::uint64_t block_offset);
  // Records that the block at this position was durable but is corrupt. Entries that still refer to
  // it at the end of recovery are lost.
  void MarkLost(std::uint64_t segment, std::uint64_t block_offset) {
    lost_.emplace(segment, block_offset);
  }
  bool IsLost(const Extent& extent) const {
    return !lost_.empty() && lost_.contains({extent.segment, extent.offset});
  }
  // Returns kCorruption unless the region's extents cover (base, last]. Called at the end of
  // recovery.
  static Status CheckComplete(RegionId id, const RegionIndex& region);

  const RegionIndex* Find(RegionId region) const { return by_id_.Find(region); }
  const std::map<RegionId, RegionIndex>& regions() const { return regions_; }
  const SegmentUsage& usage() const { return usage_; }
  RegionLog Describe(const RegionIndex& region) const;

 private:
  // These apply a rewritten item and an ordinary item. `fresh` is true for the region's first item.
  Status ApplyMoved(RegionIndex& region, bool fresh, const Item& item, const Extents& extents);
  Status ApplyAppend(RegionIndex& region, bool fresh, const Item& item, const Extents& extents);
  void AddReference(RegionIndex& region, std::uint64_t segment, std::uint64_t bytes);
  void RemoveReference(RegionIndex& region, std::uint64_t segment, std::uint64_t bytes);
  // Returns the first extent after index `last`. Splits an extent that spans that boundary.
  ExtentMap::iterator SplitAfter(RegionIndex& region, Index last);
  void Drop(RegionIndex& region, ExtentMap::iterator begin, ExtentMap::iterator end);
  void DropAll(RegionIndex& region) { Drop(region, region.extents.begin(), region.extents.end()); }
  void Insert(RegionIndex& region, ExtentMap::iterator position, const Extents& extents);
  // Moves the region's state reference to `segment`. Zero only releases it.
  void PinStateSegment(RegionIndex& region, std::uint64_t segment);

  std::map<RegionId, RegionIndex> regions_;
  IdIndex<RegionId, RegionIndex> by_id_;  // Invariant: it has exactly the ids of `regions_`.
  SegmentUsage usage_;
  // The (segment, offset) of each corrupt block. It is almost always empty. A position stays unique
  // because segment numbers are never reused.
  std::set<std::pair<std::uint64_t, std::uint64_t>> lost_;
};

}  // namespace rutile::wal
