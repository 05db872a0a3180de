#include "transfer/repository/catalog.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "client/txn_error.h"

namespace rutile::backup {
namespace {

// A manifest that was listed can be gone because prune has removed it since.
bool IsDamagedOrGone(const Status& status) {
  return status.code() == Code::kCorruption || status.code() == Code::kNotFound;
}

template <class Item, class Load>
Result<std::optional<BackupManifest>> LoadNewestReadable(const std::vector<Item>& items,
                                                         const Load& load) {
  for (auto item = items.rbegin(); item != items.rend(); ++item) {
    Result<BackupManifest> manifest = load(*item);
    if (manifest.ok()) return std::optional(std::move(manifest).value());
    if (!IsDamagedOrGone(manifest.status())) return manifest.status();
  }
  return std::optional<BackupManifest>();
}

// If the log backup started or restarted with `segment`, returns where it had ended before (0 for
// its first start). Returns nothing if the segment had a direct predecessor.
Result<std::optional<std::uint64_t>> PreviousEndOf(Repository& repository, const Catalog& catalog,
                                                   const Segment& segment) {
  const Result<BackupManifest> manifest = catalog.LoadSegment(repository, segment);
  if (manifest.ok() && manifest.value().has_previous_end()) {
    return std::optional<std::uint64_t>(manifest.value().previous_end());
  }
  if (!manifest.ok() && !IsDamagedOrGone(manifest.status())) return manifest.status();
  // Earlier releases did not record starts, but only a segment with which the log backup started
  // can begin exactly at the timestamp of a backup.
  if (!std::ranges::binary_search(catalog.backups, segment.since)) {
    return std::optional<std::uint64_t>();
  }
  std::uint64_t end = 0;
  for (const Segment& earlier : catalog.segments) {
    if (earlier.until <= segment.since) end = earlier.until;
  }
  return std::optional(end);
}

void AppendBulkGaps(const Catalog& catalog, const BulkChanges& known, std::vector<LogGap>* gaps) {
  const std::vector<std::uint64_t>& ids = catalog.backups;
  const std::vector<Segment> segments = catalog.AllSegments();
  for (std::size_t i = 0; i < ids.size(); ++i) {
    const std::vector<Segment> chain = ContiguousSegmentsFrom(ids[i], segments);
    if (chain.empty()) continue;
    const std::uint64_t next = i + 1 < ids.size() ? ids[i + 1] : UINT64_MAX;
    const std::optional<BackupBulkChange> cause =
        CoverageOf(known, ids[i], std::min(next, chain.back().until)).first_gap;
    if (!cause) continue;
    // A gap that continues beyond the next backup is that backup's too.
    gaps->push_back({.since = std::max(ids[i], cause->first_ts() - 1),
                     .until = std::min(next, cause->last_ts()),
                     .is_lost = false,
                     .is_before_newest_backup = next != UINT64_MAX,
                     .cause = cause});
  }
}

}  // namespace

Result<Catalog> Catalog::Load(Repository& repository) {
  Catalog catalog;
  // The checkpoint is written after its segment, and prune removes backups before segments.
  const Result<BackupManifest> loaded = repository.LoadCheckpoint();
  if (loaded.ok()) {
    catalog.checkpoint = loaded.value();
  } else if (const Code code = loaded.status().code();
             code == Code::kCorruption || code == Code::kFailedPrecondition) {
    // Backups remain usable without it, also if it needs another key than they do.
    catalog.checkpoint_damage = loaded.status();
  } else {
    return loaded.status();
  }
  RUTILE_ASSIGN_OR_RETURN(catalog.segments, repository.Segments());
  RUTILE_ASSIGN_OR_RETURN(catalog.backups, repository.Backups());
  return catalog;
}

std::uint64_t Catalog::LogEnd() const {
  return std::max(checkpoint.timestamp(), segments.empty() ? 0 : segments.back().until);
}

std::vector<Segment> Catalog::AllSegments() const {
  std::vector<Segment> all = segments;
  if (checkpoint.since() == 0) return all;
  const std::uint64_t until = checkpoint.timestamp();
  all.insert(std::ranges::upper_bound(all, until, {}, &Segment::until),
             {.since = checkpoint.since(), .until = until, .is_open = true});
  return all;
}

Result<BackupManifest> Catalog::LoadSegment(Repository& repository, const Segment& segment) const {
  if (segment.is_open) return checkpoint;
  return repository.LoadSegment(segment);
}

Result<BulkChanges> SummarizeGaps(Repository& repository, const Catalog& catalog) {
  const std::uint64_t summarized = catalog.checkpoint.timestamp();
  BulkChanges gaps = catalog.checkpoint.gaps();
  // Earlier releases wrote no cluster id into the checkpoint, and did not copy raw keys.
  if (summarized != 0 && catalog.checkpoint.cluster_id() == 0) {
    *gaps.Add() = MissingRawHistory(0, summarized);
  }
  for (const Segment& segment : catalog.segments) {
    if (segment.until <= summarized) continue;
    const Result<BackupManifest> manifest = repository.LoadSegment(segment);
    // A segment that was pruned, is damaged or needs a retired key cannot be restored anyway.
    const Code code = manifest.status().code();
    if (code == Code::kNotFound || code == Code::kCorruption || code == Code::kFailedPrecondition) {
      continue;
    }
    RUTILE_RETURN_IF_ERROR(manifest.status());
    for (const BackupBulkChange& change : BulkChangesOf(manifest.value())) {
      if (change.kind() != BackupBulkChange::DELETE_RANGE) AddGap(change, kMaxLogGaps, &gaps);
    }
  }
  return gaps;
}

std::string LogGap::Reason() const {
  if (cause) return DescribeGap(*cause);
  return is_lost ? "segments are missing from archive/" : "it was not running";
}

std::string LogGap::ToString() const {
  return "the log backup has a gap from " + FormatTimestamp(since) + " to " +
         FormatTimestamp(until) + ": " + Reason();
}

Result<std::vector<LogGap>> FindLogGaps(Repository& repository, const Catalog& catalog) {
  std::vector<LogGap> gaps;
  if (catalog.backups.empty()) return gaps;
  std::uint64_t covered = catalog.backups.front();
  const auto gap_until = [&](std::uint64_t until) {
    return LogGap{.since = covered,
                  .until = until,
                  .is_before_newest_backup = until <= catalog.backups.back()};
  };
  std::vector<Segment> segments = catalog.AllSegments();
  std::ranges::stable_sort(segments, {}, &Segment::since);
  for (const Segment& segment : segments) {
    if (segment.since > covered) {
      RUTILE_ASSIGN_OR_RETURN(const std::optional<std::uint64_t> previous_end,
                              PreviousEndOf(repository, catalog, segment));
      LogGap gap = gap_until(segment.since);
      gap.is_lost = !previous_end || *previous_end > covered;
      const bool is_first_start = previous_end && *previous_end <= catalog.backups.front();
      if (!is_first_start || !gap.is_before_newest_backup) gaps.push_back(gap);
    }
    covered = std::max(covered, segment.until);
  }
  if (catalog.LogEnd() > covered) gaps.push_back(gap_until(catalog.LogEnd()));
  RUTILE_ASSIGN_OR_RETURN(const BulkChanges known, SummarizeGaps(repository, catalog));
  AppendBulkGaps(catalog, known, &gaps);
  std::ranges::stable_sort(gaps, {}, &LogGap::since);
  return gaps;
}

RestorableRange FindRestorableRange(const Catalog& catalog, const std::vector<LogGap>& gaps) {
  const std::vector<Segment> segments = catalog.AllSegments();
  const auto end_of = [&](std::uint64_t backup) {
    const std::vector<Segment> chain = ContiguousSegmentsFrom(backup, segments);
    std::uint64_t end = chain.empty() ? backup : chain.back().until;
    for (const LogGap& gap : gaps) {
      if (gap.until > backup) end = std::min(end, std::max(gap.since, backup));
    }
    return end;
  };
  // A running log backup takes seconds to reach a new backup, which must not hide the period.
  constexpr std::uint64_t kMaxLogLag = std::uint64_t{60'000} << client::kTimestampCountBits;
  const std::uint64_t log_end = catalog.LogEnd();
  auto id = catalog.backups.rbegin();
  if (catalog.backups.size() > 1 && *id > log_end && *id - log_end < kMaxLogLag &&
      id[1] < log_end && end_of(id[1]) == log_end) {
    ++id;
  }
  RestorableRange range{.from = *id, .to = end_of(*id)};
  range.ends_at_gap = range.to < log_end;
  for (++id; id != catalog.backups.rend() && end_of(*id) >= range.from; ++id) {
    range.from = *id;
  }
  return range;
}

Result<std::optional<BackupManifest>> LoadNewestReadableBackup(Repository& repository,
                                                               const Catalog& catalog) {
  return LoadNewestReadable(catalog.backups,
                            [&](std::uint64_t id) { return repository.LoadBackup(id); });
}

Status CheckOwner(Repository& repository, const Catalog& catalog, std::uint64_t cluster_id) {
  const auto check = [&](const std::optional<BackupManifest>& found, const char* what) {
    if (!found || found->cluster_id() == cluster_id) return Status();
    return Status(
        Code::kFailedPrecondition,
        fmt::format("{} has {} of cluster {}, but this is cluster {}. Nothing was written. A "
                    "rebuilt or restored cluster is a new cluster: restore from this location if "
                    "you need its data, and back up to a new one",
                    repository.storage().location(), what, found->cluster_id(), cluster_id));
  };
  RUTILE_ASSIGN_OR_RETURN(const auto backup, LoadNewestReadableBackup(repository, catalog));
  RUTILE_RETURN_IF_ERROR(check(backup, "backups"));
  const auto load = [&](const Segment& one) { return repository.LoadSegment(one); };
  RUTILE_ASSIGN_OR_RETURN(const auto segment, LoadNewestReadable(catalog.segments, load));
  RUTILE_RETURN_IF_ERROR(check(segment, "a log backup"));
  if (backup || segment) return {};
  RUTILE_ASSIGN_OR_RETURN(const auto unfinished, repository.LoadUnfinished());
  return check(unfinished, "an unfinished backup");
}

}  // namespace rutile::backup
