#include "transfer/repository/bulk_changes.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "client/routing/key_codec.h"
#include "transfer/repository/repository.h"

namespace rutile::backup {
namespace {

bool IsGap(const BackupBulkChange& change) {
  return change.kind() != BackupBulkChange::DELETE_RANGE;
}

void WidenGap(const BackupBulkChange& other, BackupBulkChange* gap) {
  gap->set_first_ts(std::min(gap->first_ts(), other.first_ts()));
  gap->set_last_ts(std::max(gap->last_ts(), other.last_ts()));
  BackupRange& range = *gap->mutable_range();
  const BackupRange& more = other.range();
  if (more.lower() < range.lower()) range.set_lower(more.lower());
  if (!range.upper().empty() && (more.upper().empty() || more.upper() > range.upper())) {
    range.set_upper(more.upper());
  }
}

void MergeClosestGaps(BulkChanges* changes) {
  std::map<std::pair<int, bool>, int> previous;  // The index of the last gap of each sort.
  std::optional<std::pair<int, int>> closest;
  std::uint64_t min_distance = UINT64_MAX;
  for (int i = 0; i < changes->size(); ++i) {
    const BackupBulkChange& gap = changes->Get(i);
    if (!IsGap(gap)) continue;
    const auto [similar, is_first] = previous.try_emplace({gap.kind(), gap.range().is_raw()}, i);
    if (is_first) continue;
    const int earlier = std::exchange(similar->second, i);
    const std::uint64_t distance =
        gap.first_ts() - std::min(gap.first_ts(), changes->Get(earlier).last_ts());
    if (distance >= min_distance) continue;
    min_distance = distance;
    closest = {earlier, i};
  }
  if (!closest) return;
  WidenGap(changes->Get(closest->second), changes->Mutable(closest->first));
  changes->DeleteSubrange(closest->second, 1);
}

}  // namespace

BackupBulkChange MissingRawHistory(std::uint64_t since, std::uint64_t until) {
  BackupBulkChange gap;
  gap.set_kind(BackupBulkChange::NO_RAW_HISTORY);
  gap.mutable_range()->set_is_raw(true);
  gap.set_first_ts(since + 1);
  gap.set_last_ts(until);
  return gap;
}

BulkChanges BulkChangesOf(const BackupManifest& segment) {
  BulkChanges changes = segment.bulk_changes();
  if (segment.format() < Repository::kFeedFormat) {
    *changes.Add() = MissingRawHistory(segment.since(), segment.timestamp());
  }
  return changes;
}

void AddGap(const BackupBulkChange& gap, int max_gaps, BulkChanges* changes) {
  if (gap.kind() == BackupBulkChange::NO_RAW_HISTORY) {
    const auto last = std::find_if(changes->rbegin(), changes->rend(),
                                   [&](const auto& one) { return one.kind() == gap.kind(); });
    if (last != changes->rend() && gap.first_ts() <= last->last_ts() + 1) {
      return WidenGap(gap, &*last);
    }
  }
  *changes->Add() = gap;
  if (std::ranges::count_if(*changes, IsGap) > max_gaps) MergeClosestGaps(changes);
}

LogCoverage CoverageOf(const BulkChanges& changes, std::uint64_t since, std::uint64_t until) {
  LogCoverage coverage;
  if (until <= since) return coverage;
  std::uint64_t without_history = since;  // Raw keys had no history from `since` up to here.
  for (const BackupBulkChange& change : changes) {
    if (change.kind() != BackupBulkChange::NO_RAW_HISTORY) continue;
    if (change.first_ts() > without_history + 1) continue;
    without_history = std::max(without_history, change.last_ts());
  }
  coverage.has_raw_history = without_history < until;
  for (const BackupBulkChange& change : changes) {
    if (!IsGap(change) || change.last_ts() <= since || change.first_ts() > until) continue;
    if (change.range().is_raw() && !coverage.has_raw_history) continue;
    if (!coverage.first_gap || change.first_ts() < coverage.first_gap->first_ts()) {
      coverage.first_gap = change;
    }
  }
  return coverage;
}

std::string DescribeKeys(const BackupRange& range) {
  std::string text = range.is_raw() ? "raw keys" : "transactional keys";
  if (!range.lower().empty()) text += " from " + client::DisplayKey(range.lower());
  if (!range.upper().empty()) text += " up to " + client::DisplayKey(range.upper());
  return text;
}

std::string DescribeGap(const BackupBulkChange& gap) {
  if (gap.kind() == BackupBulkChange::NO_RAW_HISTORY) {
    return "raw keys had no history, because the setting raw-history was off or keys were deleted "
           "on a full disk";
  }
  return "an import, or more range deletions than a region remembers, changed " +
         DescribeKeys(gap.range());
}

void RangeDeletions::Add(const KeyRange& range, std::uint64_t timestamp) {
  if (range.empty()) return;
  auto end = from_.end();
  if (!range.upper.empty()) end = from_.try_emplace(range.upper, LastDeletionOf(range.upper)).first;
  from_.erase(from_.lower_bound(range.lower), end);
  from_[range.lower] = timestamp;
}

bool RangeDeletions::Removes(std::string_view key, std::uint64_t timestamp) const {
  return LastDeletionOf(key) >= timestamp;
}

std::uint64_t RangeDeletions::LastDeletionOf(std::string_view key) const {
  return std::prev(from_.upper_bound(key))->second;
}

}  // namespace rutile::backup
