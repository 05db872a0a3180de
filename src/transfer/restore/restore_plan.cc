#include "transfer/restore/restore_plan.h"

#include <fmt/core.h>

#include <algorithm>
#include <map>
#include <optional>
#include <utility>

#include "base/mutex.h"
#include "transfer/repository/catalog.h"
#include "transfer/repository/ranges.h"
#include "transfer/repository/wall_times.h"

namespace rutile::backup {
namespace {

std::string DescribeLostLog(const std::string& location, const Catalog& catalog,
                            std::uint64_t gap_after) {
  return "the log backup in " + location + " has a gap after " + FormatTimestamp(gap_after) +
         ", so the commits from then to " + FormatTimestamp(catalog.LogEnd()) +
         " cannot be restored";
}

// Returns the timestamp to restore, given that backup `id` and the log backup cover everything up
// to `log_end` without a gap.
Result<std::uint64_t> ChooseTimestamp(const std::string& location, const Catalog& catalog,
                                      std::uint64_t id, std::uint64_t log_end,
                                      const RestoreOptions& options) {
  const bool has_gap = catalog.LogEnd() > log_end;
  const std::string closest =
      fmt::format("; the closest is {} {}", options.is_rollback ? "--to" : "--at", log_end);
  const std::string gap = DescribeLostLog(location, catalog, log_end);
  if (!options.at) return id;
  if (*options.at == RestorePoint::End()) {
    if (has_gap) return Status(Code::kOutOfRange, gap + closest);
    if (!catalog.checkpoint_damage.ok()) {
      options.work.on_note("warning: the end of the log backup cannot be confirmed: " +
                           std::string(catalog.checkpoint_damage.message()));
    }
    return log_end;
  }
  if (*options.at == RestorePoint::Before(options.at->latest) && options.at->latest > log_end &&
      has_gap) {
    return Status(Code::kOutOfRange, gap + closest);
  }
  if (options.at->earliest <= log_end) return std::min(options.at->latest, log_end);
  return Status(Code::kOutOfRange, location + " has nothing between " + FormatTimestamp(log_end) +
                                       " and " + FormatTimestamp(options.at->latest) +
                                       (has_gap ? "" : ", at least yet") + closest);
}

// Returns the clock errors in the newest manifest that can be read. Each has all earlier ones.
codec::ClockErrors LoadClockErrors(Repository& repository, const Catalog& catalog) {
  const auto backup = LoadNewestReadableBackup(repository, catalog);
  const BackupManifest& newest =
      backup.ok() && backup.value() ? *backup.value() : BackupManifest::default_instance();
  const std::vector<Segment> segments = catalog.AllSegments();
  for (auto one = segments.rbegin(); one != segments.rend() && one->until > newest.timestamp();
       ++one) {
    const Result<BackupManifest> segment = catalog.LoadSegment(repository, *one);
    if (segment.ok()) return codec::ClockErrors::Decode(segment.value().clock_errors());
  }
  return codec::ClockErrors::Decode(newest.clock_errors());
}

Status CheckWallTime(Repository& repository, const Catalog& catalog,
                     const RestoreOptions& options) {
  const std::optional<TimeDoubt> doubt =
      FindTimeDoubt(LoadClockErrors(repository, catalog),
                    client::PhysicalMillis(client::Timestamp(options.at->latest)));
  if (!doubt) return {};
  if (!doubt->is_serious) {
    options.work.on_note("warning: " + doubt->text);
    return {};
  }
  return Status(
      Code::kOutOfRange,
      fmt::format("{}. Nothing was restored; give a backup id, `latest` or a timestamp instead. "
                  "Without a correction, this time is timestamp {}, and one second is {}",
                  doubt->text, options.at->latest,
                  std::uint64_t{1000} << client::kTimestampCountBits));
}

// A cluster cannot notice that all of its clocks are wrong, but the machine that backs it up can.
void WarnOfWritersClock(const BackupManifest& manifest, const job::WorkOptions& work) {
  const std::int64_t ahead_ms =
      codec::ClockErrors::Decode(manifest.clock_errors()).ahead_of_writer_ms;
  if (ahead_ms == 0) return;
  work.on_note(
      fmt::format("warning: times up to {} may be unreliable: the cluster's timestamps were {} the "
                  "clock of the machine that wrote the backup",
                  FormatTimestamp(manifest.timestamp()), codec::DescribeClockOffset(ahead_ms)));
}

// Loads the manifests of `chain`, and adds the keyspaces that were created since to the backup's.
Status LoadSegments(Repository& repository, const Catalog& catalog,
                    const std::vector<Segment>& chain, const job::WorkOptions& options,
                    RestorePlan* plan) {
  BackupManifest& backup = plan->backup;
  const std::uint64_t id = backup.timestamp(), cluster_id = backup.cluster_id();
  plan->segments.resize(chain.size());
  Mutex mutex;  // Guards `first_seen`.
  // Maps the id of a keyspace to the first segment that has it, and to its state there.
  std::map<std::uint32_t, std::pair<std::size_t, BackupKeyspace>> first_seen;
  const auto load = [&](std::size_t i) {
    BackupManifest& segment = plan->segments[i];
    RUTILE_ASSIGN_OR_RETURN(segment, catalog.LoadSegment(repository, chain[i]));
    if (segment.cluster_id() != cluster_id) {
      return Status(Code::kFailedPrecondition,
                    fmt::format("the log backup in {} belongs to another cluster than backup {}; "
                                "--at {} restores the backup alone",
                                repository.storage().location(), id, id));
    }
    google::protobuf::RepeatedPtrField<BackupKeyspace> keyspaces;
    keyspaces.Swap(segment.mutable_keyspaces());  // The plan keeps only one copy.
    MutexLock lock(mutex);
    for (const BackupKeyspace& keyspace : keyspaces) {
      auto& seen = first_seen.try_emplace(keyspace.id(), i, keyspace).first->second;
      if (i < seen.first) seen = {i, keyspace};
    }
    return Status();
  };
  RUTILE_RETURN_IF_ERROR(
      job::WorkRunner({.process = options.process, .threads = options.threads}, 0)
          .Run(chain.size(), load));
  for (const BackupKeyspace& keyspace : backup.keyspaces()) first_seen.erase(keyspace.id());
  for (const auto& [keyspace_id, seen] : first_seen) *backup.add_keyspaces() = seen.second;
  return {};
}

// Returns the range deletions of the segment that follows the plan's. They may have destroyed
// commits that belong in the plan's last segment. Later ones cannot, because that was complete by
// then. They only cause warnings, so a segment that cannot be read does not prevent the restore.
BulkChanges LoadFollowingDeletions(Repository& repository, const Catalog& catalog,
                                   const Segment& following) {
  BulkChanges deletions;
  const Result<BackupManifest> segment = catalog.LoadSegment(repository, following);
  if (!segment.ok()) return deletions;
  for (const BackupBulkChange& change : segment.value().bulk_changes()) {
    if (change.kind() == BackupBulkChange::DELETE_RANGE) *deletions.Add() = change;
  }
  return deletions;
}

// Returns the bulk changes of the plan's segments and of `following` that touch a selected key.
BulkChanges SelectedBulkChanges(const RestorePlan& plan, const BulkChanges& following) {
  BulkChanges selected;
  const auto add = [&](const BackupBulkChange& change) {
    const auto touches = [&](const RewriteRule& rule) {
      return rule.is_raw == change.range().is_raw() &&
             !rule.keys.Intersect(KeysOf(change.range())).empty();
    };
    if (std::ranges::any_of(plan.selected, touches)) *selected.Add() = change;
  };
  for (const BackupManifest& segment : plan.segments) {
    for (const BackupBulkChange& change : BulkChangesOf(segment)) add(change);
  }
  for (const BackupBulkChange& change : following) add(change);
  return selected;
}

Status RefuseGap(const std::string& location, const BackupBulkChange& gap, std::uint64_t backup) {
  const std::uint64_t closest = std::max(backup, gap.first_ts() - 1);
  return Status(
      Code::kOutOfRange,
      fmt::format("the log backup in {} has a gap after {}: {}. Nothing was restored; the closest "
                  "is --at {}, or select other keys{}. A new backup (`rutile backup create`) makes "
                  "the times after it restorable",
                  location, FormatTimestamp(closest), DescribeGap(gap), closest,
                  gap.range().is_raw() ? ", as with --keys txn" : ""));
}

void PlanRangeDeletions(const BulkChanges& changes, const job::WorkOptions& work,
                        RestorePlan* plan) {
  std::vector<const BackupBulkChange*> deletions;
  for (const BackupBulkChange& change : changes) {
    if (change.kind() == BackupBulkChange::DELETE_RANGE) deletions.push_back(&change);
  }
  std::ranges::sort(deletions, {}, &BackupBulkChange::last_ts);
  const std::uint64_t backup = plan->backup.timestamp();
  for (const BackupBulkChange* deletion : deletions) {
    const bool is_raw = deletion->range().is_raw();
    const std::uint64_t at = is_raw ? plan->raw_at : plan->at;
    if (deletion->last_ts() <= backup || at == backup) continue;
    if (deletion->last_ts() <= at) {
      (is_raw ? plan->raw_deletions : plan->deletions)
          .Add(KeysOf(deletion->range()), deletion->last_ts());
    } else if (deletion->first_ts() <= at) {
      work.on_note(fmt::format(
          "warning: {} were deleted at {}, while the log backup was behind; any changes to them "
          "after {} are missing",
          DescribeKeys(deletion->range()), FormatTimestamp(deletion->last_ts()),
          FormatTimestamp(std::max(backup, deletion->first_ts() - 1))));
    }
  }
}

// Completes `plan` from the bulk changes of its segments.
Status PlanBulkChanges(const std::string& location, const RestoreOptions& options,
                       const BulkChanges& following, RestorePlan* plan) {
  const BulkChanges changes = SelectedBulkChanges(*plan, following);
  const std::uint64_t backup = plan->backup.timestamp();
  const LogCoverage coverage = CoverageOf(changes, backup, plan->at);
  if (coverage.first_gap) return RefuseGap(location, *coverage.first_gap, backup);
  const auto has_raw_pairs = [](const BackupSpan& span) {
    return span.range().is_raw() && span.pairs() > 0;
  };
  if (!coverage.has_raw_history && std::ranges::any_of(plan->backup.spans(), has_raw_pairs)) {
    options.work.on_note("raw keys are restored as of the backup at " + FormatTimestamp(backup) +
                         ", because the log backup has them only while the cluster setting "
                         "raw-history is on");
  }
  if (coverage.has_raw_history && std::ranges::any_of(plan->selected, &RewriteRule::is_raw) &&
      plan->at >= plan->backup.raw_upper_ts()) {
    plan->raw_at = plan->at;
  }
  PlanRangeDeletions(changes, options.work, plan);
  return {};
}

// Returns the newest timestamp to which the selected keys can be restored. Returns nothing if the
// log backup has no changes of such keys, because they are raw and have no history.
std::optional<std::uint64_t> FindLatestRestorable(Repository& repository, const Catalog& catalog,
                                                  const std::vector<RewriteRule>& selected) {
  const std::uint64_t backup = catalog.backups.back();
  const std::vector<Segment> chain = ContiguousSegmentsFrom(backup, catalog.AllSegments());
  if (chain.empty()) return backup;
  // The result is only advice, so a failure to read the gaps must not prevent the restore.
  const Result<BulkChanges> gaps = SummarizeGaps(repository, catalog);
  if (!gaps.ok()) return chain.back().until;
  const LogCoverage coverage = CoverageOf(SelectedBulkChanges({.selected = selected}, gaps.value()),
                                          backup, chain.back().until);
  if (!coverage.has_raw_history && std::ranges::all_of(selected, &RewriteRule::is_raw))
    return std::nullopt;
  if (!coverage.first_gap) return chain.back().until;
  return std::max(backup, coverage.first_gap->first_ts() - 1);
}

// Says so if the log backup has changes that `plan` leaves out, and how to restore them. That is a
// warning unless the user has chosen the time.
void ReportNewerLog(Repository& repository, const Catalog& catalog, const RestorePlan& plan,
                    const RestoreOptions& options) {
  if (options.is_rollback || catalog.LogEnd() <= plan.at) return;
  const std::optional<std::uint64_t> latest =
      FindLatestRestorable(repository, catalog, plan.selected);
  if (!latest) return;
  const bool has_gap = *latest < catalog.LogEnd();
  if (*latest > plan.at) {
    options.work.on_note(fmt::format(
        "{}: this restore leaves out the log backup's changes after {}; to restore up to {}, pass "
        "--at {}{}",
        options.at ? "note" : "warning", FormatTimestamp(plan.at), FormatTimestamp(*latest),
        has_gap ? std::to_string(*latest) : "latest", options.at ? " instead" : ""));
  }
  if (has_gap && !options.at) {
    options.work.on_note("warning: " +
                         DescribeLostLog(repository.storage().location(), catalog, *latest));
  }
}

}  // namespace

Result<RestorePlan> PlanRestore(Repository& repository, codec::ApiVersion target,
                                const RestoreOptions& options) {
  const std::string& location = repository.storage().location();
  RUTILE_ASSIGN_OR_RETURN(const Catalog catalog, Catalog::Load(repository));
  const std::vector<std::uint64_t>& ids = catalog.backups;
  if (ids.empty()) return Status(Code::kNotFound, location + " has no finished backup");
  if (options.is_at_a_time) RUTILE_RETURN_IF_ERROR(CheckWallTime(repository, catalog, options));
  const auto after = std::ranges::upper_bound(ids, options.at ? options.at->latest : ids.back());
  if (after == ids.begin()) {
    return Status(Code::kOutOfRange,
                  "the oldest backup in " + location + " was taken at " + FormatTimestamp(ids[0]));
  }
  const std::uint64_t id = *std::prev(after);
  RestorePlan plan;
  RUTILE_ASSIGN_OR_RETURN(plan.backup, repository.LoadBackup(id));
  std::vector<Segment> chain = ContiguousSegmentsFrom(id, catalog.AllSegments());
  const std::uint64_t log_end = chain.empty() ? id : chain.back().until;
  RUTILE_ASSIGN_OR_RETURN(plan.at, ChooseTimestamp(location, catalog, id, log_end, options));
  plan.raw_at = id;
  BulkChanges following;
  if (plan.at != id) {
    const auto unused = std::next(std::ranges::lower_bound(chain, plan.at, {}, &Segment::until));
    if (unused != chain.end()) following = LoadFollowingDeletions(repository, catalog, *unused);
    chain.erase(unused, chain.end());
    RUTILE_RETURN_IF_ERROR(LoadSegments(repository, catalog, chain, options.work, &plan));
  }
  if (options.is_at_a_time) {
    WarnOfWritersClock(plan.segments.empty() ? plan.backup : plan.segments.back(), options.work);
  }
  RUTILE_ASSIGN_OR_RETURN(plan.selected, BuildRewriteRules(plan.backup, options.selection, target,
                                                           &BackupKeyspace::id));
  if (plan.at != id) RUTILE_RETURN_IF_ERROR(PlanBulkChanges(location, options, following, &plan));
  ReportNewerLog(repository, catalog, plan, options);
  return plan;
}

}  // namespace rutile::backup
