#include <fmt/core.h>

#include <algorithm>
#include <string_view>
#include <utility>

#include "base/diagnostics/buggify.h"
#include "base/diagnostics/probe.h"
#include "base/entry_limits.h"
#include "base/id_index.h"
#include "base/prefetch.h"
#include "codec/crc32c.h"
#include "codec/integers.h"
#include "wal/format/entry_block.h"
#include "wal/wal_impl.h"

// The write path of WalImpl: validating, encoding, appending and syncing batches, rotating
// segments, and preparing the next segment.
namespace rutile::wal {
namespace {

// Space reserved at the end of each segment for the batch that advances the first live segment.
// Without it, a log on a full disk could not be purged.
constexpr std::uint64_t kControlReserve = 2 * kBatchHeaderBytes;
// While no spare segment is ready, the last 1/16 of a segment is reserved for batches without
// entries. Those carry state changes and the compactions that free space.
constexpr std::uint64_t kGrowthReserveDivisor = 16;
// How much of the next segment one Prefill() normally zero-fills. This takes a few milliseconds.
constexpr std::uint64_t kPrefillBytes = std::uint64_t{1} << 20;
// The batch buffer is kept for reuse up to this capacity. LogWriter's batches stay below 1 MiB
// unless a single entry is larger, and each log has only one buffer.
constexpr std::size_t kMaxRetainedBatchBytes = std::size_t{8} << 20;

EntryRuns RunsOf(const Entries& entries) {
  EntryRuns runs;
  for (const Entry& entry : entries) {
    if (runs.empty() || runs.back().term != entry.id.term) {
      runs.push_back({.term = entry.id.term, .count = 0});
    }
    ++runs.back().count;
  }
  return runs;
}

Status InvalidWrite(const RegionWrite& write, const std::string& reason) {
  return Status(Code::kInvalidArgument,
                "a write to the log of region " + ToString(write.region) + " " + reason);
}

std::string FormatLogRange(const LogId& base, const LogId& last) {
  return "(" + ToString(base) + ", " + ToString(last) + "]";
}

}  // namespace

Status WalImpl::FailPermanently(const Status& cause) {
  RUTILE_SOMETIMES(true, "wal: a write or a sync fails");
  // A sync that fails for lack of space is permanent too, so the error must not look retryable.
  const Code code = IsRetryableError(cause) ? Code::kIoError : cause.code();
  failure_ = Status(code, cause.message())
                 .WithContext(
                     "the log cannot be written and the node must stop; no unsynced write was "
                     "acknowledged. Repair the disk, then restart the node");
  return failure_;
}

Status WalImpl::FailUnlessRetryable(Status status) {
  return status.ok() || IsRetryableError(status) ? std::move(status) : FailPermanently(status);
}

std::optional<Term> WalImpl::TermAt(RegionId id, const PlannedRegion& region, Index index) const {
  if (index == region.last.index) return region.last.term;
  if (index == region.base.index) return region.base.term;
  for (auto append = region.appended.rbegin(); append != region.appended.rend(); ++append) {
    Index last = append->prev.index;
    if (index <= last) continue;
    for (const EntryRun& run : append->runs) {
      last = last.Plus(run.count);
      if (index <= last) return run.term;
    }
  }
  const RegionIndex* known = region.replaced ? nullptr : index_.Find(id);
  return known == nullptr ? std::nullopt : known->TermAt(index);
}

Status WalImpl::CheckLogMatch(const RegionWrite& write, const PlannedRegion& region,
                              const LogId& at) const {
  if (at.index < region.base.index || at.index > region.last.index) {
    return InvalidWrite(write, "refers to entry " + ToString(at) + ", but the log is " +
                                   FormatLogRange(region.base, region.last));
  }
  const std::optional<Term> term = TermAt(write.region, region, at.index);
  if (term == at.term) return Status();
  return InvalidWrite(write, "refers to entry " + ToString(at) +
                                 ", but the entry at that index has term " +
                                 (term ? ToString(*term) : "unknown"));
}

Result<std::vector<PlannedItem>> WalImpl::PlanBatch(const std::vector<RegionWrite>& batch) const {
  std::vector<PlannedItem> items;
  items.reserve(batch.size());
  std::vector<PlannedRegion> regions;
  regions.reserve(batch.size());  // It must not reallocate, because `planned` points into it.
  IdIndex<RegionId, PlannedRegion> planned(batch.size());
  MutexLock lock(mutex_);
  for (const RegionWrite& write : batch) {
    if (const RegionIndex* known = index_.Find(write.region)) PrefetchObject(*known);
  }
  for (const RegionWrite& write : batch) {
    PlannedRegion* region = planned.Find(write.region);
    if (region == nullptr) {
      region = &regions.emplace_back();
      planned.Insert(write.region, *region);
      if (const RegionIndex* known = index_.Find(write.region)) {
        *region = {.exists = true, .peer = known->peer, .base = known->base, .last = known->last};
      }
    }
    RUTILE_ASSIGN_OR_RETURN(Item item, PlanWrite(write, *region));
    items.push_back({.item = std::move(item), .entries = &write.slice.entries});
  }
  return items;
}

Result<Item> WalImpl::PlanWrite(const RegionWrite& write, PlannedRegion& region) const {
  Item item{.region = write.region,
            .peer = write.peer,
            .term = write.term,
            .epoch = write.epoch,
            .reset = write.reset,
            .truncate = write.truncate,
            .clean = write.clean,
            .compact = write.compact.has_value()};
  if (write.clean) {
    region = {.exists = false, .replaced = true};
    return item;
  }
  if (!write.slice.Validate()) return InvalidWrite(write, "has entries that are not consecutive");
  const bool fresh = !region.exists || region.peer != write.peer;
  if (fresh || write.reset) {
    region = {.exists = true,
              .replaced = true,
              .peer = write.peer,
              .base = write.slice.prev,
              .last = write.slice.prev};
  } else if (write.truncate || !write.slice.empty()) {
    RUTILE_RETURN_IF_ERROR(CheckLogMatch(write, region, write.slice.prev));
    region.last = write.slice.prev;
  }
  item.prev = region.last;
  item.state = write.state;
  if (!write.slice.empty()) {
    item.runs = RunsOf(write.slice.entries);
    region.last = write.slice.last();
    region.appended.push_back({.prev = item.prev, .runs = item.runs});
  }
  if (write.compact && write.compact->index > region.base.index) {
    RUTILE_RETURN_IF_ERROR(CheckLogMatch(write, region, *write.compact));
    region.base = *write.compact;
  }
  item.base = region.base;
  return item;
}

Status WalImpl::Write(const std::vector<RegionWrite>& batch) {
  RUTILE_RETURN_IF_ERROR(failure_);
  if (batch.empty()) return Status();
  RUTILE_ASSIGN_OR_RETURN(std::vector<PlannedItem> items, PlanBatch(batch));
  std::size_t payload = 0;
  for (const RegionWrite& write : batch) {
    for (const Entry& entry : write.slice.entries) payload += entry.payload.size();
  }
  if (payload > options_.max_record_bytes) {
    return Status(Code::kInvalidArgument,
                  fmt::format("a batch of {} bytes exceeds max_record_bytes ({})", payload,
                              options_.max_record_bytes));
  }
  // Padding a buffer that has grown to fit a large entry exactly would copy it.
  if (payload > kMaxRetainedBatchBytes) batch_.reserve(payload + payload / 16);
  const bool grows = std::any_of(batch.begin(), batch.end(),
                                 [](const RegionWrite& write) { return !write.slice.empty(); });
  segment_files_.Observe(batch);
  std::uint64_t reserve = kControlReserve;
  if (grows && !segment_files_.HasSpare(options_.segment_bytes)) {
    reserve += active_->header.bytes / kGrowthReserveDivisor;
  }
  const std::uint64_t segment = active_->header.segment;
  RUTILE_RETURN_IF_ERROR(Append(std::move(items), reserve));
  data_end_ = end_;
  MutexLock lock(mutex_);
  stats_.records += batch.size();
  stats_.payload_bytes += payload;
  const auto compacts = [](const RegionWrite& write) { return write.compact.has_value(); };
  if (active_->header.segment != segment || std::ranges::any_of(batch, compacts)) {
    needs_purge_ = needs_purge_ || CanPurgeExcess();
  }
  return Status();
}

// Encodes a batch into batch_. The items precede the blocks on disk but contain the blocks' sizes,
// so the blocks are encoded first. To avoid moving them, this leaves a prefix for the largest
// possible header and items, and then right-aligns the actual ones in that prefix.
WalImpl::BatchLayout WalImpl::Encode(std::vector<PlannedItem>* items) {
  std::size_t prefix_bytes = kBatchHeaderBytes;
  for (const PlannedItem& planned : *items) prefix_bytes += MaxItemBytes(planned.item);
  batch_.assign(prefix_bytes, '\0');
  std::string encoded;
  encoded.reserve(prefix_bytes);
  for (PlannedItem& planned : *items) {
    Item& item = planned.item;
    if (!item.runs.empty()) {
      // Compressing a large entry would take another copy of it, while all regions wait.
      const bool has_large = std::ranges::any_of(*planned.entries, [](const Entry& entry) {
        return entry.payload.size() > kLargeEntryBytes;
      });
      item.block_bytes = static_cast<std::uint32_t>(
          PutBlock(&batch_, item.region, *planned.entries, active_->signature,
                   has_large ? 0 : options_.compress_from_bytes));
    }
    PutItem(&encoded, item);
  }
  const BatchHeader header{
      .items_bytes = static_cast<std::uint32_t>(encoded.size()),
      .payload_bytes = static_cast<std::uint32_t>(batch_.size() - prefix_bytes),
      .items_crc = codec::Crc32c(encoded, active_->signature),
      .item_count = static_cast<std::uint32_t>(items->size()),
      .sequence = next_sequence_,
      .synced_to = synced_to_,
      .first_live = first_live_};
  const std::string head = EncodeBatchHeader(header, active_->signature, end_) + encoded;
  const std::size_t begin = prefix_bytes - head.size();
  batch_.replace(begin, head.size(), head);
  batch_.resize(begin + header.TotalBytes(), '\0');
  return {.begin = begin, .blocks = head.size()};
}

Status WalImpl::Append(std::vector<PlannedItem> items, std::uint64_t reserve) {
  BatchLayout encoded = Encode(&items);
  std::uint64_t size = batch_.size() - encoded.begin;
  const bool early =
      end_ > kFirstBatchOffset && RUTILE_BUGGIFY("buggify wal: a segment ends early");
  if (early || end_ + size + reserve > active_->header.bytes) {
    RUTILE_RETURN_IF_ERROR(Rotate(size));
    // Encode again, because checksums depend on the segment.
    encoded = Encode(&items);
    size = batch_.size() - encoded.begin;
  }
  RUTILE_RETURN_IF_ERROR(SyncSegmentName());
  const std::uint64_t at = end_;
  // Pad with zeros to the end of the page. The kernel need not read a page that is written in full,
  // and the padding erases stale data in a recycled file.
  const std::uint64_t written = (at + size + kPageBytes - 1) / kPageBytes * kPageBytes - at;
  batch_.resize(encoded.begin + written, '\0');
  Status status = active_->file->WriteAt(at, std::string_view(batch_).substr(encoded.begin));
  if (batch_.capacity() > kMaxRetainedBatchBytes) std::string().swap(batch_);
  if (!status.ok()) {
    RUTILE_SOMETIMES(IsRetryableError(status),
                     "wal: a write to a preallocated segment runs out of space");
    is_torn_ = true;
    if (IsRetryableError(status)) segment_files_.ReleasePreallocated();
    return FailUnlessRetryable(std::move(status).WithContext("write of " + active_->path));
  }
  watermark_ = synced_to_;
  end_ += size;
  ++next_sequence_;
  AddToIndex(items, at + encoded.blocks);
  {
    MutexLock lock(mutex_);
    ++stats_.batches;
    stats_.written_bytes += written;
  }
  // If this batch overwrote a failed write, sync it now. Otherwise a crash could preserve the
  // failed batch in its place, followed by later batches that depend on this one.
  return std::exchange(is_torn_, false) ? Sync() : Status();
}

void WalImpl::AddToIndex(const std::vector<PlannedItem>& items, std::uint64_t block) {
  MutexLock lock(mutex_);
  for (const PlannedItem& planned : items) {
    const Status applied = index_.Apply(planned.item, active_->header.segment, block);
    RUTILE_CHECK(applied.ok(), applied.ToString());
    block += planned.item.block_bytes;
  }
}

// An acknowledged batch must survive a power failure, and so must the name of its file.
Status WalImpl::SyncSegmentName() {
  if (is_name_durable_) return Status();
  RUTILE_RETURN_IF_ERROR(FailUnlessRetryable(segment_files_.SyncDirectory()));
  is_name_durable_ = true;
  return Status();
}

Status WalImpl::Rotate(std::uint64_t batch_bytes) {
  // The new header records where this segment ends, so this segment must be durable first.
  RUTILE_RETURN_IF_ERROR(Sync());
  const std::uint64_t file_bytes = segment_files_.written_bytes();
  const std::uint64_t file_syncs = segment_files_.syncs();
  const Status prepared = segment_files_.Prepare(kFirstBatchOffset + batch_bytes + kControlReserve);
  RUTILE_SOMETIMES(!prepared.ok(), "wal: no space for the next segment");
  RUTILE_RETURN_IF_ERROR(FailUnlessRetryable(prepared));
  SegmentHeader header{.segment = 1, .first_batch = next_sequence_, .first_live = first_live_};
  if (active_ != nullptr) {
    header.segment = active_->header.segment + 1;
    header.previous_end = end_;
  }
  Result<std::shared_ptr<Segment>> begun = segment_files_.CreateSegment(header);
  RUTILE_RETURN_IF_ERROR(FailUnlessRetryable(begun.status()));
  active_ = std::move(begun).value();
  is_name_durable_ = is_torn_ = false;
  end_ = synced_to_ = data_end_ = watermark_ = kFirstBatchOffset;
  MutexLock lock(mutex_);
  segments_.emplace(active_->header.segment, active_);
  stats_.segments = segments_.size();
  stats_.spare_segments = segment_files_.spares();
  stats_.syncs += segment_files_.syncs() - file_syncs;
  stats_.written_bytes += segment_files_.written_bytes() - file_bytes;
  return Status();
}

Status WalImpl::Sync() {
  RUTILE_RETURN_IF_ERROR(failure_);
  if (synced_to_ == end_) return Status();
  if (Status status = active_->file->Sync(); !status.ok()) {
    return FailPermanently(std::move(status).WithContext("sync of " + active_->path));
  }
  synced_to_ = end_;
  MutexLock lock(mutex_);
  ++stats_.syncs;
  return Status();
}

Status WalImpl::Prefill() {
  RUTILE_RETURN_IF_ERROR(failure_);
  const std::uint64_t file_bytes = segment_files_.written_bytes();
  const std::uint64_t file_syncs = segment_files_.syncs();
  if (Status filled = segment_files_.FillAhead(*active_, end_); !filled.ok()) {
    return FailPermanently(std::move(filled));
  }
  // Pace the work so that the first spare is ready when the active segment is half full, and a
  // second one when it is full.
  const std::uint64_t progress = end_ * options_.segment_bytes / active_->header.bytes;
  const std::uint64_t wanted =
      std::min(segment_files_.spares() == 0 ? 2 * progress : progress, options_.segment_bytes);
  const std::uint64_t done = segment_files_.prefilled();
  const bool is_due = segment_files_.wants_spare() && done < wanted;
  if (!is_due && segment_files_.syncs() == file_syncs) return Status();
  // When behind schedule, fill twice the size of a large batch. Otherwise the log would keep
  // rotating into short segments.
  const std::uint64_t step = wanted - done > kPrefillBytes ? 2 * kPrefillBytes : kPrefillBytes;
  const Status status = is_due ? segment_files_.Prefill(step) : Status();
  {
    MutexLock lock(mutex_);
    stats_.spare_segments = segment_files_.spares();
    stats_.syncs += segment_files_.syncs() - file_syncs;
    stats_.written_bytes += segment_files_.written_bytes() - file_bytes;
  }
  return FailUnlessRetryable(status);
}

}  // namespace rutile::wal
