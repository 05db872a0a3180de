#include "wal/region_index.h"

#include <algorithm>
#include <utility>

#include "base/check.h"

namespace rutile::wal {
namespace {

Extents ExtentsOf(const Item& item, std::uint64_t segment, std::uint64_t block_offset) {
  Extents extents;
  const std::uint64_t total = item.EntryCount();
  Index first = item.prev.index.Next();
  std::uint32_t skip = 0;
  for (const EntryRun& run : item.runs) {
    extents.push_back({.first = first,
                       .term = run.term,
                       .count = run.count,
                       .skip = skip,
                       .block_bytes = item.block_bytes,
                       .live_bytes = static_cast<std::uint32_t>(std::uint64_t{item.block_bytes} *
                                                                run.count / total),
                       .segment = segment,
                       .offset = block_offset});
    first = first.Plus(run.count);
    skip += run.count;
  }
  return extents;
}

Status Contradiction(const Item& item, const std::string& what) {
  return Status(Code::kCorruption, "the record of region " + ToString(item.region) +
                                       " contradicts earlier records: " + what);
}

// Returns the term at `index` according to the records so far. During recovery, the last entry's
// term is known even if its extent is not.
std::optional<Term> KnownTermAt(const RegionIndex& region, Index index) {
  return index == region.last.index ? region.last.term : region.TermAt(index);
}

}  // namespace

void SegmentUsage::Add(std::uint64_t segment, std::uint64_t bytes) {
  Usage& usage = by_segment_[segment];
  ++usage.references;
  usage.live_bytes += bytes;
  total_ += bytes;
}

void SegmentUsage::Remove(std::uint64_t segment, std::uint64_t bytes) {
  const auto usage = by_segment_.find(segment);
  RUTILE_CHECK(usage != by_segment_.end() && usage->second.live_bytes >= bytes && total_ >= bytes);
  usage->second.live_bytes -= bytes;
  total_ -= bytes;
  if (--usage->second.references == 0) by_segment_.erase(usage);
}

std::uint64_t SegmentUsage::total_references() const {
  std::uint64_t references = 0;
  for (const auto& [segment, usage] : by_segment_) references += usage.references;
  return references;
}

SegmentUsage::Usage SegmentUsage::Get(std::uint64_t segment) const {
  const auto usage = by_segment_.find(segment);
  return usage == by_segment_.end() ? Usage{} : usage->second;
}

std::optional<Term> RegionIndex::TermAt(Index index) const {
  if (index == base.index) return base.term;
  const auto extent = Find(index);
  if (extent == extents.end() || index < extent->second.first) return std::nullopt;
  return extent->second.term;
}

Status LogIndex::Apply(const Item& item, std::uint64_t segment, std::uint64_t block_offset) {
  RegionIndex* known = by_id_.Find(item.region);
  if (known != nullptr && (item.clean || known->peer != item.peer)) {
    DropAll(*known);
    PinStateSegment(*known, 0);
    by_id_.Erase(item.region);
    regions_.erase(item.region);
    known = nullptr;
  }
  if (item.clean) return Status();
  const bool fresh = known == nullptr;
  RegionIndex& region = fresh ? regions_[item.region] : *known;
  if (fresh) by_id_.Insert(item.region, region);
  region.peer = item.peer;
  region.mark_term = item.term;
  region.mark_epoch = item.epoch;
  const Extents extents = ExtentsOf(item, segment, block_offset);
  RUTILE_RETURN_IF_ERROR(item.moved ? ApplyMoved(region, fresh, item, extents)
                                    : ApplyAppend(region, fresh, item, extents));
  if (item.state) region.state = *item.state;
  // Every item says where the log begins and ends, so without a state the newest one is enough.
  if (item.state || region.state.empty()) PinStateSegment(region, segment);
  return Status();
}

Status LogIndex::ApplyAppend(RegionIndex& region, bool fresh, const Item& item,
                             const Extents& extents) {
  if (fresh || item.reset) {
    DropAll(region);
    // item.base already reflects the item's compaction, so the appended entries may start below it.
    region.base =
        std::min(item.base.index, item.prev.index) == item.base.index ? item.base : item.prev;
    region.last = item.prev;
  } else {
    if (item.prev.index > region.last.index || item.prev.index < region.base.index) {
      return Contradiction(item, "it follows " + ToString(item.prev) + ", the log is (" +
                                     ToString(region.base) + ", " + ToString(region.last) + "]");
    }
    const std::optional<Term> term = KnownTermAt(region, item.prev.index);
    if (term && *term != item.prev.term) {
      return Contradiction(item, "it follows " + ToString(item.prev) +
                                     ", but the entry at that index has term " + ToString(*term));
    }
    // Avoid the lookup if possible. Most appends truncate and compact nothing, and with many
    // regions each lookup misses the CPU cache.
    if (item.prev.index < region.last.index) {
      Drop(region, SplitAfter(region, item.prev.index), region.extents.end());
    }
    region.last = item.prev;
  }
  Insert(region, region.extents.end(), extents);
  region.last = item.LastEntry();
  if (item.base.index < region.base.index || item.base.index > region.last.index) {
    return Contradiction(item, "its base " + ToString(item.base) + " is outside of (" +
                                   ToString(region.base) + ", " + ToString(region.last) + "]");
  }
  const std::optional<Term> base_term = KnownTermAt(region, item.base.index);
  if (base_term && *base_term != item.base.term) {
    return Contradiction(item, "its base is " + ToString(item.base) +
                                   ", but the entry at that index has term " +
                                   ToString(*base_term));
  }
  if (item.base == region.base) return Status();
  // Split before calling begin(), because the split may insert a new first extent.
  const auto rest = SplitAfter(region, item.base.index);
  Drop(region, region.extents.begin(), rest);
  region.base = item.base;
  return Status();
}

Status LogIndex::ApplyMoved(RegionIndex& region, bool fresh, const Item& item,
                            const Extents& extents) {
  if (fresh) {
    region.base = item.base;
    region.last = item.last;
  } else if (region.base != item.base || region.last != item.last) {
    return Contradiction(item, "it says (" + ToString(item.base) + ", " + ToString(item.last) +
                                   "], the log is (" + ToString(region.base) + ", " +
                                   ToString(region.last) + "]");
  }
  const Index to = item.LastEntry().index;
  if (item.prev.index < region.base.index || to > region.last.index || extents.empty()) {
    return Contradiction(item, "it copies entries that are not in the log");
  }
  for (const LogId& id : {item.prev, item.LastEntry()}) {
    const std::optional<Term> term = region.TermAt(id.index);
    if (term && *term != id.term) {
      return Contradiction(item, "it copies " + ToString(id) +
                                     ", but the entry at that index has term " + ToString(*term));
    }
  }
  // The copy replaces its source extents. Split at the upper end first. In the other order, the
  // second split could insert an extent before the iterator that marks the lower end.
  const auto position = SplitAfter(region, to);
  Drop(region, SplitAfter(region, item.prev.index), position);
  Insert(region, position, extents);
  return Status();
}

void LogIndex::AddReference(RegionIndex& region, std::uint64_t segment, std::uint64_t bytes) {
  region.usage.Add(segment, bytes);
  usage_.Add(segment, bytes);
}

void LogIndex::RemoveReference(RegionIndex& region, std::uint64_t segment, std::uint64_t bytes) {
  region.usage.Remove(segment, bytes);
  usage_.Remove(segment, bytes);
}

ExtentMap::iterator LogIndex::SplitAfter(RegionIndex& region, Index last) {
  const auto found = region.extents.upper_bound(last);
  if (found == region.extents.end() || found->second.first > last) return found;
  Extent& rest = found->second;
  Extent before = rest;
  before.count = static_cast<std::uint32_t>(last.DistanceFrom(rest.first) + 1);
  before.live_bytes =
      static_cast<std::uint32_t>(std::uint64_t{rest.live_bytes} * before.count / rest.count);
  rest.first = last.Next();
  rest.skip += before.count;
  rest.count -= before.count;
  rest.live_bytes -= before.live_bytes;
  AddReference(region, before.segment, 0);  // Its bytes are already counted.
  region.extents.emplace_hint(found, last, before);
  return found;
}

void LogIndex::Drop(RegionIndex& region, ExtentMap::iterator begin, ExtentMap::iterator end) {
  for (auto extent = begin; extent != end; ++extent) {
    RemoveReference(region, extent->second.segment, extent->second.live_bytes);
  }
  region.extents.erase(begin, end);
}

void LogIndex::Insert(RegionIndex& region, ExtentMap::iterator position, const Extents& extents) {
  for (const Extent& extent : extents) {
    AddReference(region, extent.segment, extent.live_bytes);
    region.extents.emplace_hint(position, extent.last(), extent);
  }
}

void LogIndex::PinStateSegment(RegionIndex& region, std::uint64_t segment) {
  if (region.state_segment == segment) return;
  if (segment != 0) AddReference(region, segment, 0);
  if (region.state_segment != 0) RemoveReference(region, region.state_segment, 0);
  region.state_segment = segment;
}

Status LogIndex::CheckComplete(RegionId id, const RegionIndex& region) {
  Index next = region.base.index.Next();
  for (const auto& [last, extent] : region.extents) {
    if (extent.first != next) break;
    next = last.Next();
  }
  if (next == region.last.index.Next()) return Status();
  return Status(Code::kCorruption, "the log of region " + ToString(id) + " is (" +
                                       ToString(region.base) + ", " + ToString(region.last) +
                                       "], but entry " + ToString(next) + " is in no segment");
}

RegionLog LogIndex::Describe(const RegionIndex& region) const {
  RegionLog log{.peer = region.peer, .base = region.base, .last = region.last};
  for (const auto& [last, extent] : region.extents) {
    if (log.runs.empty() || log.runs.back().term != extent.term) {
      log.runs.push_back({.start = extent.first, .term = extent.term});
    }
    if (!IsLost(extent)) continue;
    if (!log.lost) log.lost = LostEntries{.first = {extent.term, extent.first}};
    log.lost->last = {extent.term, last};
  }
  log.state = region.state;
  return log;
}

}  // namespace rutile::wal
