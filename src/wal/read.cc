#include <algorithm>
#include <utility>

#include "wal/format/read_extent.h"
#include "wal/wal_impl.h"

// The read path of WalImpl. A read looks up extents in the index under the mutex, and then reads
// them from disk without it.
namespace rutile::wal {
namespace {

// A read is retried if its segment is recycled concurrently. Each retry means that a whole Purge()
// ran in between, so a few attempts are enough.
constexpr int kMaxReadAttempts = 8;

}  // namespace

Status WalImpl::FindReadRanges(RegionId region, Index prev, Index to, std::size_t max_bytes,
                               LogId* prev_id, std::vector<ReadRange>* ranges) const {
  MutexLock lock(mutex_);
  const RegionIndex* known = index_.Find(region);
  if (known == nullptr) {
    return Status(Code::kNotFound, "the log has no region " + ToString(region));
  }
  if (prev < known->base.index || to < prev || prev > known->last.index) {
    return Status(Code::kNotFound, "the log of region " + ToString(region) + " is (" +
                                       ToString(known->base) + ", " + ToString(known->last) +
                                       "], which does not contain the entries after " +
                                       ToString(prev));
  }
  const std::optional<Term> term = known->TermAt(prev);
  RUTILE_CHECK(term.has_value(), ToString(region));
  *prev_id = {.term = *term, .index = prev};
  std::size_t bytes = 0;
  for (auto at = known->Find(prev.Next()); at != known->extents.end(); ++at) {
    const Extent& extent = at->second;
    if (extent.first > to || bytes > max_bytes) break;
    ranges->push_back({.extent = extent,
                       .segment = segments_.at(extent.segment),
                       .first = std::max(extent.first, prev.Next()),
                       .last = std::min(extent.last(), to)});
    bytes += extent.live_bytes;
  }
  if (ranges->empty() && prev < to) {
    return Status(Code::kNotFound,
                  "the log of region " + ToString(region) + " ends at " + ToString(known->last));
  }
  return Status();
}

Result<Entries> WalImpl::ReadEntriesInRange(RegionId region, const ReadRange& range) const {
  const Extent& extent = range.extent;
  RUTILE_ASSIGN_OR_RETURN(Entries entries, ReadExtentEntries(*range.segment, region, extent));
  const auto begin =
      entries.begin() + static_cast<std::ptrdiff_t>(range.first.DistanceFrom(extent.first));
  const auto end = begin + static_cast<std::ptrdiff_t>(range.last.DistanceFrom(range.first) + 1);
  return Entries(std::make_move_iterator(begin), std::make_move_iterator(end));
}

Result<LogSlice> WalImpl::Read(RegionId region, Index prev, Index to, std::size_t max_bytes) {
  for (int attempt = 1;; ++attempt) {
    LogSlice slice;
    std::vector<ReadRange> ranges;
    RUTILE_RETURN_IF_ERROR(FindReadRanges(region, prev, to, max_bytes, &slice.prev, &ranges));
    std::size_t bytes = 0;
    bool retry = false;
    for (const ReadRange& range : ranges) {
      Result<Entries> entries = ReadEntriesInRange(region, range);
      if (!entries.ok()) {
        // The error is not corruption if the file was recycled during the read. If the entries are
        // still part of the log, they have been rewritten to another segment.
        retry = range.segment->retired.load() && attempt < kMaxReadAttempts;
        if (retry) break;
        return entries.status();
      }
      for (Entry& entry : entries.value()) {
        bytes += entry.size_bytes();
        if (bytes > max_bytes && !slice.empty()) return slice;
        slice.entries.push_back(std::move(entry));
      }
    }
    if (!retry) return slice;
  }
}

}  // namespace rutile::wal
