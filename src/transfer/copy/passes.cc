#include "transfer/copy/passes.h"

#include <algorithm>
#include <atomic>
#include <numeric>
#include <utility>

namespace rutile::copy {
namespace {

// Beyond this many written ranges in all segments, Verify() also rereads the keys between them.
constexpr std::size_t kMaxUnverifiedRanges = 65'536;
// This bounds the work that an interruption of a slow copy loses.
constexpr Duration kMaxBatchTime = Seconds(1);
constexpr std::size_t kDigestPageBytes = std::size_t{1} << 20;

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
      findings_(segments.size()),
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

bool Passes::RewindSourceChanges() {
  MutexLock lock(mutex_);
  if (totals_.mismatches.empty() ||
      !std::ranges::all_of(totals_.mismatches, &Mismatch::has_source_changed)) {
    return false;
  }
  totals_.mismatches.clear();
  totals_.differing.clear();
  totals_.source_checksum = totals_.destination_checksum = Checksum();
  for (std::size_t i = 0; i < segments_.size(); ++i) {
    unverified_[i].clear();
    if (findings_[i].is_equal) {
      AddChecksum(findings_[i].source_checksum, &totals_.source_checksum);
      AddChecksum(findings_[i].destination_checksum, &totals_.destination_checksum);
    } else {
      segments_[i].next = segments_[i].range.lower;
    }
  }
  own_ = nullptr;
  ingester_.reset();
  return true;
}

Result<std::optional<Changes>> Passes::Collect(const job::WorkOptions& work,
                                               std::size_t max_bytes) {
  const std::vector<Segment> all = segments();
  std::vector<Step> found(all.size());
  std::atomic<std::size_t> bytes = 0;
  job::WorkRunner runner(work, all.size(), "comparing");
  const auto collect = [&](std::size_t index) {
    Comparison comparison(source_, destination_, all[index].range, Comparison::Expiring::kReport,
                          clock_);
    while (comparison.next() && bytes <= max_bytes) {
      RUTILE_ASSIGN_OR_RETURN(Step step, comparison.Advance());
      RUTILE_RETURN_IF_ERROR(runner.ReportProgress(0, step.source_bytes));
      for (const Pair& pair : step.changes.puts) {
        bytes += sizeof(Pair) + pair.key.size() + pair.value.size();
      }
      for (const std::string& key : step.changes.deletes) bytes += sizeof(Pair) + key.size();
      found[index].Append({.changes = std::move(step.changes)});
    }
    return runner.ReportProgress(1, 0);
  };
  RUTILE_RETURN_IF_ERROR(runner.Run(all.size(), collect));
  if (bytes > max_bytes) return std::optional<Changes>();
  Step total;
  for (Step& step : found) total.Append(std::move(step));
  return std::optional(std::move(total.changes));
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
  std::optional<std::uint64_t> digest = segment.digest;
  if (!source_.is_raw() && segment.next == range.lower) digest = 0;
  if (copied_ != nullptr || digest) comparison.TakeFingerprints();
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
    if (digest)
      digest = std::accumulate(step.fingerprints.begin(), step.fingerprints.end(), *digest);
    {
      MutexLock lock(mutex_);
      segments_[index].next = comparison.next();
      segments_[index].digest = digest;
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

Result<bool> Passes::CompareChecksums(std::size_t index, const KeyRange& range) {
  const Result<std::optional<Checksum>> source = source_.ComputeChecksum(range);
  RUTILE_RETURN_IF_ERROR(source.status().WithContext("the source"));
  const Result<std::optional<Checksum>> destination = destination_.ComputeChecksum(range);
  RUTILE_RETURN_IF_ERROR(destination.status().WithContext("the destination"));
  const std::optional<Checksum>& a = source.value();
  const std::optional<Checksum>& b = destination.value();
  findings_[index] = {.source_checksum = a, .destination_checksum = b};
  const bool has_crcs = a && b && source_.ChecksumPrefix() == destination_.ChecksumPrefix();
  const bool match = has_crcs ? a == b : !a || !b || (a->pairs == b->pairs && a->bytes == b->bytes);
  MutexLock lock(mutex_);
  AddChecksum(a, &totals_.source_checksum);
  AddChecksum(b, &totals_.destination_checksum);
  const bool suffices =
      has_crcs && totals_.source_checksum.value_or(*a).bytes > max_compared_bytes_;
  if (!match || !(has_transferred_ || suffices)) unverified_[index] = {range};
  if (match && suffices) unverified_[index].clear();
  return match;
}

Result<std::uint64_t> Passes::DigestOfDestination(const KeyRange& range, job::WorkRunner& runner) {
  std::uint64_t digest = 0;
  client::PageSize size(kDigestPageBytes, /*keys_only=*/false);
  for (std::optional<std::string> next = range.lower; next;) {
    Result<Page> page = destination_.Read({*next, range.upper}, &size);
    RUTILE_RETURN_IF_ERROR(page.status().WithContext("reading the destination"));
    for (const Pair& pair : page.value().pairs) digest += Fingerprints::Of(pair);
    next = std::move(page.value().next);
    RUTILE_RETURN_IF_ERROR(runner.ReportProgress(0, 0));
  }
  return digest;
}

Status Passes::VerifySegment(std::size_t index, job::WorkRunner& runner) {
  if (findings_[index].is_equal) return runner.ReportProgress(1, 0);
  Mismatch mismatch;
  std::optional<std::uint64_t> digest;
  {
    MutexLock lock(mutex_);
    mismatch.range = segments_[index].range;
    digest = segments_[index].digest;
  }
  RUTILE_ASSIGN_OR_RETURN(const bool checksums_match, CompareChecksums(index, mismatch.range));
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
  if (mismatch.keys > 0 && digest) {
    RUTILE_ASSIGN_OR_RETURN(const std::uint64_t found, DigestOfDestination(mismatch.range, runner));
    mismatch.has_source_changed = found == *digest;
  }
  // Raw checksums also differ if a key expires between them, or if they cover transactional values.
  // For raw keys, the exact comparison therefore has the last word.
  findings_[index].is_equal = mismatch.keys == 0 && (checksums_match || source_.is_raw());
  if (!findings_[index].is_equal) {
    MutexLock lock(mutex_);
    totals_.mismatches.push_back(std::move(mismatch));
  }
  return runner.ReportProgress(1, 0);
}

}  // namespace rutile::copy
