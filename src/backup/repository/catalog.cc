#include "backup/repository/catalog.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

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
  const Result<BackupManifest> manifest = repository.LoadSegment(segment);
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

}  // namespace

Result<Catalog> Catalog::Load(Repository& repository) {
  Catalog catalog;
  // The checkpoint is written after its segment, and prune removes backups before segments.
  const Result<std::uint64_t> loaded = repository.LoadCheckpoint();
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
  return std::max(checkpoint, segments.empty() ? 0 : segments.back().until);
}

std::string LogGap::ToString() const {
  return "the log backup has a gap from " + FormatTimestamp(since) + " to " +
         FormatTimestamp(until) +
         (is_lost ? ": segments are missing from archive/" : ": it was not running");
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
  std::vector<Segment> segments = catalog.segments;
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
  if (catalog.checkpoint > covered) gaps.push_back(gap_until(catalog.checkpoint));
  return gaps;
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
