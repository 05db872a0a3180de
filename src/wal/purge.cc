#include <algorithm>
#include <deque>
#include <iterator>
#include <utility>

#include "base/diagnostics/buggify.h"
#include "base/diagnostics/probe.h"
#include "wal/excess.h"
#include "wal/format/read_extent.h"
#include "wal/wal_impl.h"

// The garbage collection of WalImpl. Segments are purged oldest first. If little live data remains
// in the oldest segment, that data is rewritten to the active segment so that the old one can go.
namespace rutile::wal {
namespace {

// Limits on how much one Purge() rewrites, because writes wait for it. They correspond to one
// LogWriter batch and to a few milliseconds of reading extents one by one.
constexpr std::uint64_t kMaxRewriteBytes = std::uint64_t{1} << 20;
constexpr std::size_t kMaxRewriteTasks = 1000;
// The limit on how many bytes of obsolete files one Purge() frees.
constexpr std::uint64_t kMaxDiscardBytes = std::uint64_t{8} << 20;
// The target size of a rewritten batch, measured before compression.
constexpr std::uint64_t kRewriteBatchBytes = std::uint64_t{1} << 20;
// Small consecutive extents are coalesced up to this size. It is limited because reading one entry
// reads its whole block.
constexpr std::uint64_t kMaxCoalescedBytes = std::uint64_t{64} << 10;
// An old segment is always rewritten if at most 1/8 of it is live, because the copy costs little
// compared with the space that it frees.
constexpr std::uint64_t kCheapRewriteDivisor = 8;

bool IsCheapToRewrite(const SegmentUsage::Usage& usage, const SegmentHeader& header) {
  return usage.live_bytes <= header.bytes / kCheapRewriteDivisor;
}

}  // namespace

std::uint64_t WalImpl::FirstNeededSegment() const {
  MutexLock lock(mutex_);
  const auto& needed = index_.usage().segments();
  return needed.empty() ? active_->header.segment : needed.begin()->first;
}

std::optional<std::uint64_t> WalImpl::PickSegmentToRewrite() const {
  for (const auto& [number, segment] : segments_) {
    const SegmentUsage::Usage usage = index_.usage().Get(number);
    if (usage.references == 0) continue;
    // Skip the active segment and its predecessor. Most of their entries will be compacted soon.
    if (number + 1 >= active_->header.segment) return std::nullopt;
    const bool cheap = IsCheapToRewrite(usage, segment->header);
    // If there are too many segments and they are mostly garbage, this one is blocking the purge of
    // the others. Rewriting it then frees more than it copies, however much of it is live.
    const std::uint64_t count = active_->header.segment - number + 1;
    const bool over_limit = count > static_cast<std::uint64_t>(options_.max_segments) &&
                            index_.usage().total_live_bytes() < count * options_.segment_bytes / 2;
    RUTILE_SOMETIMES(over_limit && !cheap, "wal: a segment with much live data is rewritten");
    return cheap || over_limit ? std::optional(number) : std::nullopt;
  }
  return std::nullopt;
}

std::vector<WalImpl::RewriteTask> WalImpl::PlanRewrite() {
  std::vector<RewriteTask> tasks;
  MutexLock lock(mutex_);
  const std::optional<std::uint64_t> segment = PickSegmentToRewrite();
  if (!segment) return tasks;
  std::uint64_t bytes = 0;
  const auto add = [&](RegionId region, const std::optional<Extent>& extent, std::uint64_t size) {
    tasks.push_back({.region = region, .extent = extent});
    bytes += size;
    needs_purge_ = bytes >= kMaxRewriteBytes || tasks.size() >= kMaxRewriteTasks;
  };
  for (const auto& [id, region] : index_.regions()) {
    std::uint64_t left = region.usage.Get(*segment).references;
    if (left > 0 && region.state_segment == *segment) {
      add(id, std::nullopt, region.state.size());
      --left;
    }
    for (auto at = region.extents.begin(); left > 0 && !needs_purge_; ++at) {
      if (at->second.segment != *segment) continue;
      add(id, at->second, at->second.live_bytes);
      --left;
    }
    if (!tasks.empty() && RUTILE_BUGGIFY("buggify wal: less is moved in a turn")) {
      needs_purge_ = true;
    }
    if (needs_purge_) break;
  }
  return tasks;
}

Status WalImpl::RewriteOldestSegment() {
  const std::vector<RewriteTask> tasks = PlanRewrite();
  if (tasks.empty()) return Status();
  RUTILE_SOMETIMES(true, "wal: the live data of a segment is rewritten");
  RUTILE_SOMETIMES(needs_purge_, "wal: a segment is rewritten over several purges");
  return ExecuteRewrite(tasks);
}

// Returns an item that restates the region's current log bounds, so it changes nothing logically.
Item WalImpl::MakeRewriteItem(const RewriteTask& task) const {
  MutexLock lock(mutex_);
  const RegionIndex& region = *index_.Find(task.region);
  Item item{.region = task.region,
            .peer = region.peer,
            .term = region.mark_term,
            .epoch = region.mark_epoch,
            .base = region.base,
            .prev = region.last};
  if (!task.extent) {
    item.state = region.state;
    return item;
  }
  const Index before = task.extent->first.Prev();
  item.moved = true;
  item.last = region.last;
  item.prev = {.term = region.TermAt(before).value_or(Term()), .index = before};
  return item;
}

Result<Entries> WalImpl::ReadRewriteEntries(const RewriteTask& task) const {
  std::shared_ptr<Segment> segment;
  {
    MutexLock lock(mutex_);
    segment = segments_.at(task.extent->segment);
  }
  return ReadExtentEntries(*segment, task.region, *task.extent);
}

Status WalImpl::ExecuteRewrite(const std::vector<RewriteTask>& tasks) {
  std::vector<PlannedItem> items;
  std::deque<Entries> entries;  // Owns the entries that `items` point to.
  std::uint64_t bytes = 0;      // The size of the current batch.
  std::uint64_t coalesced = 0;  // The size of the batch's last item.
  for (const RewriteTask& task : tasks) {
    if (bytes >= kRewriteBatchBytes) {
      RUTILE_RETURN_IF_ERROR(AppendRewriteBatch(std::exchange(items, {})));
      entries.clear();
      bytes = 0;
    }
    if (!task.extent) {
      items.push_back({.item = MakeRewriteItem(task)});
      bytes += items.back().item.state->size();
      continue;
    }
    RUTILE_ASSIGN_OR_RETURN(Entries read, ReadRewriteEntries(task));
    // Use the uncompressed size, which may exceed the size on disk.
    std::uint64_t size = 0;
    for (const Entry& entry : read) size += entry.size_bytes();
    bytes += size;
    const bool follows = !items.empty() && items.back().item.moved &&
                         items.back().item.region == task.region &&
                         items.back().item.LastEntry().index == task.extent->first.Prev();
    if (follows && coalesced + size <= kMaxCoalescedBytes) {
      coalesced += size;
      std::move(read.begin(), read.end(), std::back_inserter(entries.back()));
    } else {
      coalesced = size;
      entries.push_back(std::move(read));
      items.push_back({.item = MakeRewriteItem(task), .entries = &entries.back()});
    }
    EntryRuns& runs = items.back().item.runs;
    if (runs.empty() || runs.back().term != task.extent->term) {
      runs.push_back({.term = task.extent->term, .count = 0});
    }
    runs.back().count += task.extent->count;
  }
  return AppendRewriteBatch(std::move(items));
}

Status WalImpl::AppendRewriteBatch(std::vector<PlannedItem> items) {
  RUTILE_RETURN_IF_ERROR(Append(std::move(items), 2 * kBatchHeaderBytes));
  data_end_ = end_;
  return Status();
}

Status WalImpl::RetireBelow(std::uint64_t first) {
  while (true) {
    std::shared_ptr<Segment> segment;
    {
      MutexLock lock(mutex_);
      if (segments_.begin()->first >= first) break;
      segment = segments_.begin()->second;
    }
    segment->retired.store(true);
    RUTILE_RETURN_IF_ERROR(
        FailUnlessRetryable(segment_files_.Retire(segment->header.segment, segment->header.bytes)));
    MutexLock lock(mutex_);
    segments_.erase(segments_.begin());
  }
  RUTILE_RETURN_IF_ERROR(FailUnlessRetryable(segment_files_.SyncDirectory()));
  MutexLock lock(mutex_);
  stats_.segments = segments_.size();
  stats_.spare_segments = segment_files_.spares();
  return Status();
}

Status WalImpl::Purge() {
  RUTILE_RETURN_IF_ERROR(failure_);
  needs_purge_ = false;
  RUTILE_RETURN_IF_ERROR(RewriteOldestSegment());
  const std::uint64_t first = FirstNeededSegment();
  bool can_retire = false;
  {
    MutexLock lock(mutex_);
    can_retire = segments_.begin()->first < first;
  }
  if (can_retire) {
    // Record the new first live segment durably before renaming any file. Recovery then knows which
    // segments belong to the log, whichever renames survive a crash.
    first_live_ = first;
    RUTILE_RETURN_IF_ERROR(Append({}, 0));
  }
  // Rewritten data must be durable before its source is retired. Sync even if nothing is retired,
  // so that the next foreground write does not have to flush the rewritten data.
  RUTILE_RETURN_IF_ERROR(Sync());
  if (can_retire) {
    RUTILE_RETURN_IF_ERROR(RetireBelow(first));
  } else {
    RUTILE_RETURN_IF_ERROR(WriteWatermark());
  }
  Status discarded = FailUnlessRetryable(segment_files_.Discard(kMaxDiscardBytes));
  needs_purge_ = needs_purge_ || segment_files_.has_discards();
  if (can_retire) {
    // The log may now be idle, and then nothing else would free the segments behind the next one.
    MutexLock lock(mutex_);
    const std::optional<std::uint64_t> next = PickSegmentToRewrite();
    needs_purge_ = needs_purge_ || (next && IsCheapToRewrite(index_.usage().Get(*next),
                                                             segments_.at(*next)->header));
  }
  return discarded;
}

// Appends an empty batch that records how far the segment is synced. It lets recovery tell damage
// to the last batch before an idle period from a torn tail. It needs no sync, because losing it is
// harmless.
Status WalImpl::WriteWatermark() {
  if (watermark_ < data_end_ && end_ + 2 * kBatchHeaderBytes <= active_->header.bytes) {
    return Append({}, kBatchHeaderBytes);
  }
  return Status();
}

std::uint64_t WalImpl::PinnedSegmentCount(RegionId region) const {
  MutexLock lock(mutex_);
  const RegionIndex* const known = index_.Find(region);
  if (known == nullptr || segments_.empty()) return 0;
  // A known region always references a segment: the one with its state or its newest item.
  const auto oldest = segments_.lower_bound(known->usage.segments().begin()->first);
  return static_cast<std::uint64_t>(std::distance(oldest, segments_.end()));
}

std::uint64_t WalImpl::LastExcessSegment() const {
  const std::uint64_t limit =
      static_cast<std::uint64_t>(options_.max_segments) * options_.segment_bytes;
  std::uint64_t bytes = 0;
  for (auto segment = segments_.rbegin(); segment != segments_.rend(); ++segment) {
    bytes += segment->second->header.bytes;
    if (bytes > limit && segment != segments_.rbegin()) return segment->first;
  }
  return 0;
}

bool WalImpl::CanPurgeExcess() const {
  return LastExcessSegment() != 0 &&
         (index_.usage().Get(segments_.begin()->first).references == 0 || PickSegmentToRewrite());
}

std::map<RegionId, Index> WalImpl::PinningRegions() const {
  MutexLock lock(mutex_);
  std::map<RegionId, Index> pinning = ExcessOfIndex(index_, options_.max_index_bytes);
  if (const std::uint64_t last = LastExcessSegment(); last != 0) {
    const std::uint64_t rewritten = options_.segment_bytes / kCheapRewriteDivisor / 2;
    for (const auto& [region, index] : EntriesUpToSegment(index_, last, rewritten)) {
      pinning[region] = std::max(pinning[region], index);
    }
  }
  return pinning;
}

std::map<RegionId, Index> WalImpl::OversizedRegions() const {
  MutexLock lock(mutex_);
  return ExcessOfRegions(index_, options_.max_region_bytes);
}

}  // namespace rutile::wal
