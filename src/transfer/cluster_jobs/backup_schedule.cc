#include "transfer/cluster_jobs/backup_schedule.h"

#include <fmt/core.h>

#include <algorithm>
#include <atomic>
#include <utility>
#include <vector>

#include "base/backoff.h"
#include "base/units.h"
#include "job/retry.h"
#include "transfer/backup/progress_records.h"
#include "transfer/backup/recorded_backup.h"
#include "transfer/backup/selection.h"
#include "transfer/log_backup/log_backup_loop.h"
#include "transfer/repository/prune.h"
#include "transfer/repository/verify.h"

namespace rutile::cluster_job {
namespace {

// One kind of work that is repeated. After a failure, it waits longer each time.
struct Chore {
  const char* activity = "";
  Backoff pauses = {Seconds(2), Seconds(600)};
  Instant not_before = {};
};

Duration ScheduledTime(std::uint64_t seconds) {
  return Seconds(static_cast<std::int64_t>(seconds));
}

// Not thread-safe. The log backup's thread uses only what is constant or atomic.
class BackupScheduler {
 public:
  BackupScheduler(Run& run, backup::Repository& repository) : run_(run), repository_(repository) {
    work_.bytes_per_second = schedule_.bytes_per_second();
    repository.set_damaged_until(run.claimed().damaged_until());
  }

  Status Execute() {
    RUTILE_RETURN_IF_ERROR(CheckLocation());
    run_.Report(kStartActivity, {});
    const job::Process::Thread log =
        process_.StartThread(/*is_worker=*/true, [this] { CopyLog(); });
    // A backup that precedes the log could not be extended by it.
    while (!has_log_begun_ && process_.Sleep(Milliseconds(50)).ok()) {
    }
    const Duration pause =
        ScheduledTime(std::min(schedule_.segment_seconds(), schedule_.interval_seconds()));
    Status status;
    do {
      status = CheckLocation();
      if (!status.ok() && !job::IsTransient(status)) break;
      run_.Report("listing", status.ok() ? DoChores() : status);
    } while (process_.Sleep(std::min(pause, UntilRetry())).ok());
    run_.End(status);
    return status;
  }

 private:
  // If only this node has lost its mount, another one takes over and records the period again.
  Status CheckLocation() {
    Status present = backup::CheckBackupsArePresent(cluster_, repository_);
    if (present.code() == Code::kFailedPrecondition && !job::EndsJob(present)) {
      RUTILE_RETURN_IF_ERROR(backup::RemoveRestorable(cluster_, schedule_.location()));
    }
    return present;
  }

  void CopyLog() {
    const auto on_attempt = [this](const Status& status) {
      has_log_begun_ = true;
      run_.Report("log backup", status);
    };
    do {
      backup::LogBackup log(cluster_, repository_,
                            {.buffer_bytes = run_.host().buffer_bytes(), .work = work_});
      on_attempt(backup::LogBackupLoop(log, cluster_, repository_,
                                       {.interval = ScheduledTime(schedule_.segment_seconds()),
                                        .on_segment = [](const auto&) { return Status(); },
                                        .on_note = work_.on_note,
                                        .on_attempt = on_attempt})
                     .Run());
    } while (process_.Sleep(Seconds(3)).ok());
  }

  Status DoChores() {
    RUTILE_ASSIGN_OR_RETURN(backup::Catalog catalog, backup::Catalog::Load(repository_));
    RUTILE_ASSIGN_OR_RETURN(const char* const reason, FindReasonToBackUp(catalog));
    if (reason != nullptr) {
      Try(&backups_, [&] { return BackUp(reason); });
      RUTILE_ASSIGN_OR_RETURN(catalog, backup::Catalog::Load(repository_));
    } else {
      backups_.pauses.Reset();
    }
    const backup::PruneOptions prune{.keep_since = TimestampAgo(schedule_.retention_seconds()),
                                     .keeps_unfinished = true,
                                     .allows_empty = true,
                                     .work = work_};
    if (backup::CountExpired(catalog.backups, prune) > 0) {
      Try(&prunes_, [&] { return backup::Prune(repository_, prune).status(); });
      RUTILE_ASSIGN_OR_RETURN(catalog, backup::Catalog::Load(repository_));
      RUTILE_RETURN_IF_ERROR(backup::RecordRestorable(cluster_, repository_, catalog));
    }
    const bool is_due = cluster_.WallMillis() >= verified_ms_ + schedule_.verify_seconds() * 1000;
    if (is_due && !catalog.backups.empty()) Try(&verifications_, [this] { return Verify(); });
    RUTILE_ASSIGN_OR_RETURN(catalog, backup::Catalog::Load(repository_));
    awaits_log_ = !catalog.backups.empty() && catalog.LogEnd() < catalog.backups.back();
    return backup::RecordRestorable(cluster_, repository_, catalog);
  }

  // Returns null if no backup is due.
  Result<const char*> FindReasonToBackUp(const backup::Catalog& catalog) {
    RUTILE_RETURN_IF_ERROR(cluster_.GetTimestamp().status());
    if (catalog.backups.empty()) return "the first one";
    needs_full_ |= catalog.backups.back() <= repository_.damaged_until();
    if (needs_full_) return "after damage";
    if (catalog.backups.back() <= TimestampAgo(schedule_.interval_seconds())) return "scheduled";
    RUTILE_ASSIGN_OR_RETURN(const auto gaps, backup::FindLogGaps(repository_, catalog));
    return backup::FindRestorableRange(catalog, gaps).ends_at_gap ? "after a gap in the log"
                                                                  : nullptr;
  }

  std::uint64_t TimestampAgo(std::uint64_t seconds) const {
    const std::uint64_t now = cluster_.WallMillis();
    return (now - std::min(now, seconds * 1000)) << client::kTimestampCountBits;
  }

  // A chore rests for as long as it has taken, so that a stream of gaps cannot occupy the cluster.
  void Try(Chore* chore, const std::function<Status()>& action) {
    const Instant began = process_.Now();
    if (began < chore->not_before) return;
    const Status status = action();
    run_.Report(chore->activity, status);
    if (status.ok()) chore->pauses.Reset();
    const Duration took = process_.Now() - began;
    chore->not_before = process_.Now() + (status.ok() ? took : took + chore->pauses.Next());
  }

  Duration UntilRetry() const {
    const bool has_failed = backups_.pauses.last() != Duration();
    if (has_failed) return std::max(backups_.not_before - process_.Now(), Seconds(1));
    return awaits_log_ ? Seconds(5) : Duration::max();
  }

  Status BackUp(const char* reason) {
    backup::CreateOptions options{.is_full = needs_full_, .work = work_};
    RUTILE_ASSIGN_OR_RETURN(options.scope, backup::RangesOf(cluster_, {}));
    const Result<BackupManifest> made = backup::CreateAndRecord(cluster_, repository_, options);
    needs_full_ = made.ok() ? false : needs_full_ || made.status().code() == Code::kCorruption;
    RUTILE_RETURN_IF_ERROR(made.status());
    const BackupManifest& manifest = made.value();
    run_.host().Announce(run_.claimed().name(), "backup finished",
                         fmt::format("backup {}, {}: {} written", manifest.timestamp(), reason,
                                     FormatRoundedSize(manifest.written_bytes())));
    return backup::CheckNotDiverged(manifest.timestamp(), {manifest.diverged_regions().begin(),
                                                           manifest.diverged_regions().end()});
  }

  Status Verify() {
    RUTILE_ASSIGN_OR_RETURN(const backup::VerifyReport report,
                            backup::Verify(repository_, /*only=*/{}, work_));
    repository_.set_damaged_until(report.damaged_until);
    if (report.damage.empty()) verified_ms_ = cluster_.WallMillis();
    RUTILE_RETURN_IF_ERROR(run_.Update([&](ClusterJob* job) {
      if (!run_.IsSupersededBy(*job)) job->set_verified_ms(verified_ms_);
      job->set_damaged_until(report.damaged_until);
    }));
    return report.damage.empty() ? Status() : Status(Code::kCorruption, report.damage.front());
  }

  Run& run_;
  backup::Repository& repository_;
  LeasedProcess& process_ = run_.process();
  job::Cluster& cluster_ = *run_.cluster();
  const BackupSchedule& schedule_ = run_.claimed().backup();
  job::WorkOptions work_ = run_.work();
  std::atomic<bool> has_log_begun_ = false;
  Chore backups_{.activity = "backup"};
  Chore prunes_{.activity = "pruning", .pauses = {Seconds(5), Seconds(std::int64_t{6} * 3600)}};
  Chore verifications_{.activity = "verification", .pauses = {Seconds(5), Seconds(86'400)}};
  std::uint64_t verified_ms_ = run_.claimed().verified_ms();
  bool needs_full_ = false;
  bool awaits_log_ = false;  // The log has not reached the newest backup yet.
};

}  // namespace

Status RunBackupSchedule(Run& run) {
  RUTILE_ASSIGN_OR_RETURN(Host::Location location, run.host().Open(run.claimed().backup()));
  backup::Repository repository(run.process().Guard(std::move(location.storage)),
                                std::move(location.cipher));
  return BackupScheduler(run, repository).Execute();
}

}  // namespace rutile::cluster_job
