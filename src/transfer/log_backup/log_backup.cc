#include "transfer/log_backup/log_backup.h"

#include <algorithm>

#include "crypto/digest.h"
#include "transfer/backup/cluster_calls.h"
#include "transfer/backup/create.h"
#include "transfer/backup/progress_records.h"
#include "transfer/backup/selection.h"
#include "transfer/repository/bulk_changes.h"
#include "transfer/repository/catalog.h"
#include "transfer/repository/location_lock.h"
#include "transfer/repository/ranges.h"

namespace rutile::backup {
namespace {

// Seals the open segment that an earlier run has left, and adds it to `catalog`.
Status SealLeftover(Repository& repository, const LogBackup::Options& options, Catalog* catalog) {
  const BackupManifest& open = catalog->checkpoint;
  const bool is_sealed =
      !catalog->segments.empty() && catalog->segments.back().until >= open.timestamp();
  if (open.since() == 0 || is_sealed) return {};
  BackupManifest header = open;
  header.clear_spans();
  header.clear_gaps();
  header.clear_key_id();
  RUTILE_ASSIGN_OR_RETURN(const std::unique_ptr<SegmentWriter> writer,
                          SegmentWriter::Open(repository, open, std::move(header),
                                              options.span_bytes, *options.work.process));
  RUTILE_RETURN_IF_ERROR(writer->Finish(/*must_seal=*/true).status());
  catalog->segments.push_back({.since = open.since(), .until = open.timestamp()});
  return {};
}

// Returns the serialized state that a restore of the newest timestamp would use, if it is readable.
Result<std::optional<std::string>> LoadNewestState(Repository& repository,
                                                   const std::optional<BackupManifest>& backup) {
  const std::optional<std::string> none;
  if (!backup) return none;
  RUTILE_ASSIGN_OR_RETURN(const std::vector<std::uint64_t> states, repository.States());
  if (states.empty() || states.back() < backup->timestamp())
    return backup->has_state() ? std::optional(backup->state().SerializeAsString()) : none;
  const Result<ClusterState> state = repository.LoadState(states.back());
  return state.ok() ? std::optional(state.value().SerializeAsString()) : none;
}

// Returns the timestamp of the newest backup, finished or not, or zero if there is none.
Result<std::uint64_t> NewestBegunBackup(Repository& repository) {
  // A backup that finishes between the two reads is seen by the second.
  RUTILE_ASSIGN_OR_RETURN(const auto unfinished, repository.LoadUnfinished());
  RUTILE_ASSIGN_OR_RETURN(const std::vector<std::uint64_t> backups, repository.Backups());
  return std::max<std::uint64_t>(unfinished ? unfinished->timestamp() : 0,
                                 backups.empty() ? 0 : backups.back());
}

}  // namespace

std::string LogBackupBarrierOf(const std::string& location) {
  return kLogBackupBarrierPrefix + crypto::Sha256(location).substr(0, 12);
}

Status LogBackup::Begin() {
  RUTILE_RETURN_IF_ERROR(CheckBackupsArePresent(cluster_, repository_));
  RUTILE_ASSIGN_OR_RETURN(Catalog catalog, Catalog::Load(repository_));
  RUTILE_RETURN_IF_ERROR(CheckOwner(repository_, catalog, cluster_.id()));
  RUTILE_RETURN_IF_ERROR(SealLeftover(repository_, options_, &catalog));
  RUTILE_ASSIGN_OR_RETURN(const BulkChanges gaps, SummarizeGaps(repository_, catalog));
  std::vector<std::uint64_t> candidates;
  if (!catalog.segments.empty()) candidates.push_back(catalog.segments.back().until);
  RUTILE_ASSIGN_OR_RETURN(const std::optional<BackupManifest> last,
                          LoadNewestReadableBackup(repository_, catalog));
  ChooseScope(last ? &*last : nullptr);
  RUTILE_ASSIGN_OR_RETURN(saved_state_, LoadNewestState(repository_, last));
  state_version_.clear();
  if (last) candidates.push_back(last->timestamp());
  const std::uint64_t newest_backup = catalog.backups.empty() ? 0 : catalog.backups.back();
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t since, SetFirstBarrier(candidates, newest_backup));
  checkpoint_.Clear();
  checkpoint_.set_timestamp(since);
  const bool continues = !catalog.segments.empty() && since == catalog.segments.back().until;
  if (!continues) checkpoint_.set_previous_end(catalog.LogEnd());
  const std::uint64_t oldest_backup = catalog.backups.empty() ? 0 : catalog.backups.front();
  for (const BackupBulkChange& gap : gaps) {
    if (gap.last_ts() > oldest_backup) *checkpoint_.add_gaps() = gap;
  }
  return {};
}

void LogBackup::ChooseScope(const BackupManifest* backup) {
  for (const bool is_raw : {true, false}) {
    BackupRange scope = AllKeys(cluster_.api(), is_raw);
    std::optional<FeedCopier>& copier = is_raw ? raw_ : transactional_;
    copier.reset();
    if (backup != nullptr) {
      // The backups in this location could not use the changes of keys outside their scope.
      const auto found = std::ranges::find(backup->scope(), is_raw, &BackupRange::is_raw);
      if (found != backup->scope().end()) {
        scope = *found;
      } else if (is_raw) {
        continue;
      }
    }
    copier.emplace(FeedCopier::Options{.scope = std::move(scope),
                                       .buffer_bytes = options_.buffer_bytes,
                                       .timeout = cluster_.timeout(),
                                       .work = options_.work,
                                       .start_watch = [this](client::WatchOptions watch) {
                                         return std::shared_ptr(
                                             cluster_.StartWatch(std::move(watch)));
                                       }});
  }
}

Result<std::uint64_t> LogBackup::SetFirstBarrier(const std::vector<std::uint64_t>& candidates,
                                                 std::uint64_t newest_backup) {
  for (const std::uint64_t candidate : candidates) {
    RUTILE_ASSIGN_OR_RETURN(const bool is_held, TryHold(candidate));
    if (is_held) return candidate;
  }
  // A running backup chooses its timestamp some time before it records it in the location, and a
  // log that began in between would not continue that backup. The order of these reads ensures that
  // every backup below `now` is either still running or listed.
  while (true) {
    RUTILE_ASSIGN_OR_RETURN(const std::uint64_t now, cluster_.GetTimestamp());
    RUTILE_ASSIGN_OR_RETURN(
        const bool is_running,
        LocationLock::IsBackupRunning(repository_.storage(), {.work = options_.work}));
    RUTILE_ASSIGN_OR_RETURN(const std::uint64_t begun, NewestBegunBackup(repository_));
    if (begun > newest_backup) {
      newest_backup = begun;
      RUTILE_ASSIGN_OR_RETURN(const bool is_held, TryHold(std::min(begun, now)));
      if (is_held) return std::min(begun, now);
    }
    if (!is_running) {
      RUTILE_RETURN_IF_ERROR(barrier_.Hold(now));
      options_.work.on_note(
          "point-in-time recovery with this log backup is possible from the next backup on");
      return now;
    }
    RUTILE_RETURN_IF_ERROR(cluster_.process().Sleep(Milliseconds(250)));
  }
}

Result<bool> LogBackup::TryHold(std::uint64_t timestamp) {
  const Status status = barrier_.Hold(timestamp);
  if (status.ok()) return true;
  if (status.code() != Code::kOutOfRange) return status;
  options_.work.on_note("the cluster no longer has the commits since " +
                        FormatTimestamp(timestamp));
  return false;
}

Status LogBackup::End(bool is_dry_run) {
  RUTILE_ASSIGN_OR_RETURN(const auto services, ListGcBarriers(cluster_));
  const std::string& location = repository_.storage().location();
  RUTILE_ASSIGN_OR_RETURN(const bool had_checkpoint, is_dry_run
                                                         ? HasLogCheckpoint(cluster_, location)
                                                         : RemoveLogCheckpoint(cluster_, location));
  // The barrier of a log backup that stopped long ago has expired by itself.
  if (had_checkpoint || services.contains(barrier_.service())) {
    return is_dry_run ? Status() : barrier_.Remove(cluster_.timeout());
  }
  const bool has_other = std::ranges::any_of(services, [](const auto& service) {
    return service.first.starts_with(kLogBackupBarrierPrefix);
  });
  return Status(Code::kNotFound,
                "the cluster keeps no commits for a log backup to " + location +
                    (has_other ? ", but it does for another location; spell the location as the "
                                 "log backup was started with it"
                               : "; it has already ended, or never ran"));
}

Status LogBackup::RenewBarrier() {
  if (checkpoint() != 0) return barrier_.Hold(checkpoint());
  RUTILE_ASSIGN_OR_RETURN(const auto services, ListGcBarriers(cluster_));
  const auto barrier = services.find(barrier_.service());
  if (barrier == services.end()) return {};
  Status renewed = barrier_.Hold(barrier->second);
  // If it has expired just now, Begin() reports the gap.
  return renewed.code() == Code::kOutOfRange ? Status() : std::move(renewed);
}

void LogBackup::CloseFeeds() {
  if (transactional_) transactional_->Close();
  if (raw_) raw_->Close();
}

bool LogBackup::ReadAhead() { return transactional_->ReadAhead() && (!raw_ || raw_->ReadAhead()); }

Result<std::optional<BackupManifest>> LogBackup::Advance(bool must_seal) {
  Result<std::optional<BackupManifest>> sealed = TryAdvance(must_seal);
  if (!sealed.ok()) CloseFeeds();  // They may be past the checkpoint.
  return sealed;
}

Result<std::optional<BackupManifest>> LogBackup::TryAdvance(bool must_seal) {
  // The feed is opened before the timestamp is taken. A range deletion that has removed commits
  // before the feed's scan found them is then in the same segment as they would have been.
  RUTILE_RETURN_IF_ERROR(OpenTransactionalFeed());
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t now, cluster_.GetTimestamp());
  std::vector<BackupRange> scope;
  if (raw_) scope.push_back(raw_->scope());
  scope.push_back(transactional_->scope());
  RUTILE_ASSIGN_OR_RETURN(BackupManifest header, NewManifest(cluster_, scope));
  header.set_timestamp(now);
  RUTILE_RETURN_IF_ERROR(SaveClusterState(&header));
  RUTILE_ASSIGN_OR_RETURN(const std::unique_ptr<SegmentWriter> writer,
                          SegmentWriter::Open(repository_, checkpoint_, std::move(header),
                                              options_.span_bytes, cluster_.process()));
  RUTILE_RETURN_IF_ERROR(CopyTransactional(*writer));
  RUTILE_RETURN_IF_ERROR(CopyRaw(*writer));
  RUTILE_ASSIGN_OR_RETURN(SegmentWriter::Outcome outcome,
                          writer->Finish(must_seal || !can_replace_files_));
  Status saved = repository_.SaveCheckpoint(outcome.checkpoint);
  can_replace_files_ = !external::IsRefusal(saved);
  if (!can_replace_files_ && outcome.sealed) saved = {};  // The storage takes only new files.
  // A sealed segment is durable without the checkpoint file.
  if (saved.ok() || outcome.sealed) checkpoint_ = std::move(outcome.checkpoint);
  RUTILE_RETURN_IF_ERROR(saved);
  RUTILE_RETURN_IF_ERROR(RenewBarrier());
  return std::move(outcome.sealed);
}

Status LogBackup::SaveClusterState(BackupManifest* header) {
  RUTILE_ASSIGN_OR_RETURN(const ExportStateResponse exported,
                          ExportClusterState(cluster_, state_version_));
  if (exported.has_state() && exported.state().SerializeAsString() != saved_state_) {
    RUTILE_RETURN_IF_ERROR(repository_.SaveState(header->timestamp(), exported.state()));
    state_timestamp_ = header->timestamp();
  }
  // Any later version is saved, because a backup may have seen another state in between.
  saved_state_.reset();
  state_version_ = exported.version();
  header->set_state_timestamp(state_timestamp_);
  return {};
}

Status LogBackup::OpenTransactionalFeed() {
  if (transactional_->is_open()) return {};
  Status opened = transactional_->Open(checkpoint());
  const bool had_feeds = std::exchange(has_feeds_, opened.code() != Code::kUnimplemented);
  if (had_feeds && !has_feeds_) {
    options_.work.on_note(
        "the cluster has no change feeds, so the log backup scans for commits and misses range "
        "deletions; finish the upgrade to cluster version 6");
  }
  // In both cases, CopyTransactional() exports the commits.
  return !has_feeds_ || opened.code() == Code::kResourceExhausted ? Status() : std::move(opened);
}

Status LogBackup::CopyTransactional(SegmentWriter& writer) {
  FeedCopier& feed = *transactional_;
  if (!has_feeds_) return export_.Run(feed.scope(), checkpoint(), writer);
  std::uint64_t since = checkpoint();
  if (feed.is_open()) {
    RUTILE_ASSIGN_OR_RETURN(const FeedCopier::Outcome copied, feed.CopyTo(writer));
    if (copied.feed.code() != Code::kResourceExhausted) return copied.feed;
    since = copied.position;
  }
  options_.work.on_note("a transaction or the backlog after " + FormatTimestamp(since) +
                        " is larger than --buffer-bytes, so the log backup scans for its commits");
  RUTILE_RETURN_IF_ERROR(export_.Run(feed.scope(), since, writer));
  RUTILE_RETURN_IF_ERROR(feed.Open(since, /*bulk_only=*/true));
  RUTILE_ASSIGN_OR_RETURN(const FeedCopier::Outcome copied, feed.CopyTo(writer));
  feed.Close();
  return copied.feed;
}

Result<std::uint64_t> LogBackup::OpenRawFeed(std::uint64_t until) {
  if (!has_feeds_) return until;
  RUTILE_ASSIGN_OR_RETURN(const bool has_history, HasRawHistory(cluster_));
  if (!has_history) return until;
  // If the history began after the checkpoint, it may still reach back to a backup.
  RUTILE_ASSIGN_OR_RETURN(std::vector<std::uint64_t> backups, repository_.Backups());
  RUTILE_ASSIGN_OR_RETURN(const auto unfinished, repository_.LoadUnfinished());
  if (unfinished) backups.push_back(unfinished->timestamp());
  std::vector<std::uint64_t> candidates = {checkpoint()};
  for (const std::uint64_t backup : backups) {
    if (backup > candidates.back() && backup < until) candidates.push_back(backup);
  }
  candidates.push_back(until);
  for (const std::uint64_t since : candidates) {
    const Status opened = raw_->Open(since);
    if (opened.ok()) return since;
    if (!MeansNoRawHistory(opened)) return opened;
  }
  return until;
}

Status LogBackup::CopyRaw(SegmentWriter& writer) {
  const std::uint64_t until = writer.timestamp();
  const auto add_missing = [&](std::uint64_t since, std::uint64_t end) {
    if (since < end) writer.AddBulkChange(MissingRawHistory(since, end));
  };
  if (!raw_) {
    add_missing(checkpoint(), until);
    return {};
  }
  if (!raw_->is_open()) {
    RUTILE_ASSIGN_OR_RETURN(const std::uint64_t history_begins, OpenRawFeed(until));
    add_missing(checkpoint(), history_begins);
    if (history_begins > checkpoint()) ReportRawCoverage(false);
  }
  if (raw_->is_open()) {
    RUTILE_ASSIGN_OR_RETURN(const FeedCopier::Outcome copied, raw_->CopyTo(writer));
    if (!MeansNoRawHistory(copied.feed)) RUTILE_RETURN_IF_ERROR(copied.feed);
    add_missing(copied.position, until);
  }
  ReportRawCoverage(raw_->is_open());
  return {};
}

void LogBackup::ReportRawCoverage(bool is_covered) {
  const std::optional<bool> was_covered = std::exchange(covers_raw_, is_covered);
  if (was_covered.value_or(true) == is_covered) return;
  options_.work.on_note(
      is_covered ? "the log backup now includes raw keys; they can be restored to any time after a "
                   "backup that was taken with raw-history on"
                 : "the log backup leaves out raw keys while the cluster setting raw-history is "
                   "off or keys are deleted on a full disk");
}

}  // namespace rutile::backup
