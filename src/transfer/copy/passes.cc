#include "transfer/copy/passes.h"

#include <algorithm>
#include <utility>

namespace rutile::copy {
namespace {

// Beyond this many written ranges in all segments, Verify() also rereads the keys between them.
constexpr std::size_t kMaxUnverifiedRanges = 65'536;
// This bounds the work that an interruption of a slow copy loses.
constexpr Duration kMaxBatchTime = Seconds(1);

void AddChecksum(const std::optional<Checksum>& part, std::optional<Checksum>* total) {
  if (part && *total) return (*total)->Add(*part);
  total->reset();
}

}  // namespace

std::vector<Segment> NewSegments(const std::vector<KeyRange>& ranges) {
  std::vector<Segment> segments;
  segments.reserve(ranges.size());
  for (const KeyRange& range : ranges) segments.push_back({.range = range, .next = range.lower});
  return segments;
}

Passes::Passes(ClusterSide& source, ClusterSide& destination, std::vector<Segment> segments)
    : source_(source),
      destination_(destination),
      unverified_(segments.size()),
      segments_(std::move(segments)) {}

std::vector<Segment> Passes::segments() const {
  MutexLock lock(mutex_);
  return segments_;
}

Totals Passes::totals() const {
  MutexLock lock(mutex_);
  Totals totals = totals_;
  std::ranges::sort(totals.mismatches, {}, [](const Mismatch& one) { return one.range.lower; });
  return totals;
}

Status Passes::Transfer(const job::WorkOptions& work, const std::function<Status()>& checkpoint,
                        bool is_dry_run) {
  is_dry_run_ = is_dry_run;
  has_transferred_ = true;
  const std::vector<Segment> all = segments();
  const auto remaining =
      std::ranges::count_if(all, [](const Segment& one) { return one.next.has_value(); });
  job::WorkRunner runner(work, static_cast<std::uint64_t>(remaining), "copying");
  return runner.Run(
      all.size(), [&](std::size_t index) { return TransferSegment(index, runner); }, checkpoint);
}

Status Passes::Verify(const job::WorkOptions& work, std::uint64_t max_bytes) {
  max_compared_bytes_ = max_bytes;
  job::WorkRunner runner(work, unverified_.size(), "comparing");
  return runner.Run(unverified_.size(),
                    [&](std::size_t index) { return VerifySegment(index, runner); });
}

Status Passes::TransferSegment(std::size_t index, job::WorkRunner& runner) {
  const Segment segment = [&] {
    MutexLock lock(mutex_);
    return segments_[index];
  }();
  const KeyRange& range = segment.range;
  std::vector<KeyRange>& unverified = unverified_[index];
  if (segment.next != range.lower) {
    unverified.push_back({range.lower, segment.next.value_or(range.upper)});
  }
  if (!segment.next) return {};
  Comparison comparison(source_, destination_, {*segment.next, range.upper},
                        Comparison::Expiring::kReport, clock_);
  if (own_ != nullptr) comparison.Expect(*own_);
  if (copied_ != nullptr) comparison.TakeFingerprints();
  while (comparison.next()) {
    RUTILE_ASSIGN_OR_RETURN(Step step, NextBatch(comparison, runner));
    if (step.first_foreign) {
      return Status(Code::kAlreadyExists, "something else has written the destination's key " +
                                              client::DisplayKey(*step.first_foreign) +
                                              " since the copy began, and that write was kept. "
                                              "Pass --overwrite to discard such writes");
    }
    if (copied_ != nullptr) {
      RUTILE_RETURN_IF_ERROR(copied_->Record(step.fingerprints, !step.changes.puts.empty()));
    }
    const std::size_t puts = step.changes.puts.size();
    const std::size_t deletes = step.changes.deletes.size();
    std::uint64_t written_bytes = 0;
    for (const Pair& pair : step.changes.puts) written_bytes += pair.key.size() + pair.value.size();
    if (puts + deletes > 0 && !is_dry_run_) {
      Status written = ingester_ && !step.first_overwritten
                           ? ingester_->Add(std::move(step.changes.puts))
                           : destination_.Write(std::move(step.changes));
      RUTILE_RETURN_IF_ERROR(std::move(written).WithContext("writing to the destination"));
    }
    AppendRanges(std::move(step.changed_ranges), kMaxUnverifiedRanges / unverified_.size(),
                 &unverified);
    {
      MutexLock lock(mutex_);
      segments_[index].next = comparison.next();
      totals_.pairs += step.source_pairs;
      totals_.bytes += step.source_bytes;
      totals_.written_pairs += puts;
      totals_.written_bytes += written_bytes;
      totals_.deleted_keys += deletes;
      totals_.min_ttl_seconds = std::min(totals_.min_ttl_seconds, step.min_ttl_seconds);
    }
  }
  return runner.ReportProgress(1, 0);
}

Result<Step> Passes::NextBatch(Comparison& comparison, job::WorkRunner& runner) const {
  const Instant deadline = clock_.Now() + kMaxBatchTime;
  for (Step batch;;) {
    RUTILE_ASSIGN_OR_RETURN(Step step, comparison.Advance());
    RUTILE_RETURN_IF_ERROR(runner.ReportProgress(0, step.source_bytes));
    batch.Append(std::move(step));
    const bool is_full =
        batch.source_bytes + batch.source_pairs * sizeof(Pair) >= Ingester::kBatchBytes;
    if (!ingester_ || batch.first_overwritten || !comparison.next() || is_full ||
        clock_.Now() >= deadline) {
      return batch;
    }
  }
}

Result<bool> Passes::CompareChecksums(const KeyRange& range, std::vector<KeyRange>* unverified) {
  const Result<std::optional<Checksum>> source = source_.ComputeChecksum(range);
  RUTILE_RETURN_IF_ERROR(source.status().WithContext("the source"));
  const Result<std::optional<Checksum>> destination = destination_.ComputeChecksum(range);
  RUTILE_RETURN_IF_ERROR(destination.status().WithContext("the destination"));
  const std::optional<Checksum>& a = source.value();
  const std::optional<Checksum>& b = destination.value();
  const bool has_crcs = a && b && source_.ChecksumPrefix() == destination_.ChecksumPrefix();
  const bool match = has_crcs ? a == b : !a || !b || (a->pairs == b->pairs && a->bytes == b->bytes);
  MutexLock lock(mutex_);
  AddChecksum(a, &totals_.source_checksum);
  AddChecksum(b, &totals_.destination_checksum);
  const bool suffices =
      has_crcs && totals_.source_checksum.value_or(*a).bytes > max_compared_bytes_;
  if (!match || !(has_transferred_ || suffices)) *unverified = {range};
  if (match && suffices) unverified->clear();
  return match;
}

Status Passes::VerifySegment(std::size_t index, job::WorkRunner& runner) {
  Mismatch mismatch;
  {
    MutexLock lock(mutex_);
    mismatch.range = segments_[index].range;
  }
  RUTILE_ASSIGN_OR_RETURN(const bool checksums_match,
                          CompareChecksums(mismatch.range, &unverified_[index]));
  for (const KeyRange& range : unverified_[index]) {
    Comparison comparison(source_, destination_, range, Comparison::Expiring::kIgnore, clock_);
    while (comparison.next()) {
      RUTILE_ASSIGN_OR_RETURN(const Step step, comparison.Advance());
      if (mismatch.keys == 0 && !step.changed_ranges.empty()) {
        mismatch.first_key = step.changed_ranges.front().lower;
      }
      if (!step.changed_ranges.empty()) mismatch.end_key = step.changed_ranges.back().upper;
      mismatch.keys += step.changes.puts.size() + step.changes.deletes.size();
      {
        MutexLock lock(mutex_);
        totals_.min_ttl_seconds = std::min(totals_.min_ttl_seconds, step.min_ttl_seconds);
        totals_.pairs += has_transferred_ ? 0 : step.source_pairs;
        totals_.bytes += has_transferred_ ? 0 : step.source_bytes;
        if (totals_.differing.size() < kMaxListedKeys) {
          for (const Pair& pair : step.changes.puts) totals_.differing.insert(pair.key);
          totals_.differing.insert(step.changes.deletes.begin(), step.changes.deletes.end());
        }
      }
      RUTILE_RETURN_IF_ERROR(runner.ReportProgress(0, step.source_bytes));
    }
  }
  // Raw checksums also differ if a key expires between them, or if they cover transactional values.
  // For raw keys, the exact comparison therefore has the last word.
  if (mismatch.keys > 0 || (!checksums_match && !source_.is_raw())) {
    MutexLock lock(mutex_);
    totals_.mismatches.push_back(std::move(mismatch));
  }
  return runner.ReportProgress(1, 0);
}

}  // namespace rutile::copy
