#include "wal/excess.h"

#include <algorithm>
#include <functional>
#include <tuple>
#include <utility>
#include <vector>

namespace rutile::wal {
namespace {

// A log is shortened to below its limit, so that the next write does not exceed it again.
std::uint64_t TargetFor(std::uint64_t limit) { return limit - limit / 8; }

}  // namespace

std::map<RegionId, Index> EntriesUpToSegment(const LogIndex& index, std::uint64_t last,
                                             std::uint64_t rewritten_bytes) {
  std::vector<std::tuple<std::uint64_t, RegionId, Index>> by_bytes;
  for (const auto& [id, region] : index.regions()) {
    std::uint64_t extents = 0;
    for (const auto& [segment, usage] : region.usage.segments()) {
      if (segment > last) break;
      extents += usage.references - (segment == region.state_segment ? 1 : 0);
    }
    std::uint64_t bytes = 0;
    Index up_to;
    // Older entries that were rewritten may precede these extents.
    for (auto at = region.extents.begin(); extents > 0 && at != region.extents.end(); ++at) {
      if (at->second.segment > last) continue;
      --extents;
      bytes += at->second.live_bytes;
      up_to = at->first;
    }
    if (!up_to.IsZero()) by_bytes.emplace_back(bytes, id, up_to);
  }
  std::ranges::sort(by_bytes);
  std::map<RegionId, Index> excess;
  std::uint64_t total = 0;
  for (const auto& [bytes, id, up_to] : by_bytes) {
    total += bytes;
    if (total >= rewritten_bytes) excess.emplace(id, up_to);
  }
  return excess;
}

std::map<RegionId, Index> ExcessOfIndex(const LogIndex& index, std::uint64_t max_bytes) {
  // Each region has one reference for its state, which no compaction frees.
  std::uint64_t extents = index.usage().total_references();
  extents -= std::min<std::uint64_t>(extents, index.regions().size());
  const std::uint64_t max_extents = max_bytes / kIndexBytesPerExtent;
  if (extents <= max_extents) return {};
  std::vector<std::pair<std::uint64_t, RegionId>> by_length;
  for (const auto& [id, region] : index.regions())
    by_length.emplace_back(region.extents.size(), id);
  std::ranges::sort(by_length, std::greater());
  std::map<RegionId, Index> excess;
  for (const auto& [length, id] : by_length) {
    if (length == 0 || extents <= TargetFor(max_extents)) break;
    const RegionIndex& region = *index.Find(id);
    const Index base = region.base.index;
    excess.emplace(id, base.Plus((region.last.index.DistanceFrom(base) + 1) / 2));
    extents -= std::min(extents, (length + 1) / 2);
  }
  return excess;
}

std::map<RegionId, Index> ExcessOfRegions(const LogIndex& index, std::uint64_t max_bytes) {
  std::map<RegionId, Index> excess;
  if (index.usage().total_live_bytes() <= max_bytes) return excess;
  for (const auto& [id, region] : index.regions()) {
    std::uint64_t bytes = region.usage.total_live_bytes();
    if (bytes <= max_bytes) continue;
    for (const auto& [up_to, extent] : region.extents) {
      if (bytes <= TargetFor(max_bytes)) break;
      bytes -= std::min<std::uint64_t>(bytes, extent.live_bytes);
      excess[id] = up_to;
    }
  }
  return excess;
}

}  // namespace rutile::wal
