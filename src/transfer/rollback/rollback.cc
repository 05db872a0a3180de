#include "transfer/rollback/rollback.h"

#include <fmt/core.h>

#include <algorithm>
#include <atomic>
#include <string>
#include <utility>

#include "job/blocking_watch.h"
#include "job/gc_barrier.h"
#include "job/retry.h"
#include "transfer/copy/passes.h"
#include "transfer/copy/segments.h"
#include "transfer/fence/fence.h"
#include "transfer/repository/ranges.h"
#include "transfer/restore/target.h"

namespace rutile::rollback {
namespace {

// An interrupted rollback can be resumed for this long.
constexpr Duration kRollbackBarrierTtl = Seconds(86'400);
constexpr char kBackupAdvice[] = "nothing was changed. Roll back from a backup, with --from";

// Returns the transactional range.
Result<KeyRange> FindVersionedKeys(const std::shared_ptr<job::Cluster>& cluster,
                                   const Options& options) {
  backup::RestoreTarget target(cluster, options.work);
  for (const BackupRange& range : options.ranges) {
    if (!range.is_raw()) return backup::KeysOf(range);
    RUTILE_ASSIGN_OR_RETURN(const auto key, target.side(true).FirstKey(backup::KeysOf(range)));
    if (!key) continue;
    return Status(Code::kFailedPrecondition,
                  fmt::format("raw keys such as {} have no versions; {}, or pass --keys txn to "
                              "leave them as they are",
                              client::DisplayKey(*key), kBackupAdvice));
  }
  return Status(Code::kInvalidArgument,
                fmt::format("raw keys have no versions; {}", kBackupAdvice));
}

// Range deletions and imports ignore timestamps, so they also change what an earlier one reads.
Status CheckVersionsAreIntact(job::Cluster& cluster, const KeyRange& range, std::uint64_t since,
                              const job::WorkOptions& work) {
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t now, cluster.GetTimestamp());
  job::BlockingWatch watch(cluster.process(),
                           cluster.StartWatch({.range = range,
                                               .since = since,
                                               .bulk_only = true,
                                               .spans_keyspaces = true,
                                               .gc_ttl = {},
                                               .max_outage = cluster.timeout()}),
                           work.on_note);
  for (std::uint64_t resolved = 0; resolved < now;) {
    RUTILE_RETURN_IF_ERROR(cluster.process().CheckStop());
    const auto next = watch.Next(Milliseconds(100));
    if (next.status().code() == Code::kOutOfRange) {
      return {Code::kOutOfRange, fmt::format("this cluster's history does not reach back to {}; {}",
                                             backup::FormatTimestamp(since), kBackupAdvice)};
    }
    RUTILE_RETURN_IF_ERROR(next.status());
    const std::optional<client::WatchBatch>& batch = next.value();
    if (!batch) continue;
    resolved = batch->resolved_ts;
    if (batch->changes.empty()) continue;
    const client::Change& change = batch->changes.front();
    return {
        Code::kOutOfRange,
        fmt::format("{} at {} has replaced the earlier versions from the key {} on; {}",
                    change.kind == client::Change::Kind::kDeleteRange || change.precedes_deletion
                        ? "a range deletion"
                        : "an import",
                    backup::FormatTimestamp(std::max(change.commit_ts, change.last_ts)),
                    client::DisplayKey(change.key), kBackupAdvice)};
  }
  return {};
}

// Runs `change` behind a fence. `check` runs before it, and its error lifts a fence that is new.
Result<Outcome> RunFenced(job::Cluster& cluster, const Options& options, std::string description,
                          const std::function<Status()>& check,
                          const std::function<Result<Outcome>()>& change) {
  if (options.is_dry_run) {
    RUTILE_RETURN_IF_ERROR(check());
    return change();
  }
  const std::string name = fence::NameFor("rollback", options.ranges);
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t began, cluster.GetTimestamp());
  const auto still_fenced = [&](const Status& error) {
    return error.WithMessage(fmt::format(
        "{}; the keys may stay fenced: run the same command again to finish, or `rutile "
        "fence lift {}` to let applications use them as they are",
        error.message(), name));
  };
  const Result<std::uint64_t> undo = fence::Raise(
      cluster, {.name = name, .description = std::move(description), .ranges = options.ranges},
      options.work);
  if (!undo.ok()) {
    const Status& error = undo.status();
    return job::IsTransient(error) || error.reason() == Reason::kInterrupted ? still_fenced(error)
                                                                             : error;
  }
  const bool is_resumed = undo.value() < began;
  if (is_resumed) options.work.on_note("resuming behind the fence of an interrupted run");
  if (Status refused = check(); !refused.ok()) {
    return is_resumed || !fence::Lift(cluster, name).ok() ? still_fenced(refused) : refused;
  }
  Result<Outcome> outcome = change();
  const Status status = outcome.ok() ? fence::Lift(cluster, name) : outcome.status();
  if (!status.ok()) return still_fenced(status);
  outcome.value().undo_timestamp = undo.value();
  return outcome;
}

}  // namespace

Result<Outcome> Rewrite(const std::shared_ptr<job::Cluster>& cluster, std::uint64_t timestamp,
                        const KeyRange& range, bool is_dry_run, const job::WorkOptions& work) {
  constexpr std::size_t kSegmentsPerThread = 8;
  copy::TxnSide earlier({cluster});
  copy::TxnSide current({cluster});
  earlier.ReadAt(timestamp);
  RUTILE_ASSIGN_OR_RETURN(std::vector<KeyRange> parts, earlier.DivideAtRegions(range));
  RUTILE_ASSIGN_OR_RETURN(
      parts, copy::DivideRanges(earlier, std::move(parts), kSegmentsPerThread * work.threads,
                                [&work] { return work.process->Now(); }));
  copy::Passes passes(earlier, current, copy::NewSegments(parts));
  RUTILE_RETURN_IF_ERROR(passes.Transfer(
      work, [] { return Status(); }, is_dry_run));
  if (!is_dry_run) RUTILE_RETURN_IF_ERROR(passes.Verify(work));
  const copy::Totals totals = passes.totals();
  if (!totals.mismatches.empty()) {
    return Status(Code::kFailedPrecondition,
                  "the keys from " + client::DisplayKey(totals.mismatches.front().range.lower) +
                      " on still differ from their earlier state");
  }
  return Outcome{
      .pairs = totals.pairs, .written = totals.written_pairs, .deleted = totals.deleted_keys};
}

Result<Outcome> ReturnTo(const std::shared_ptr<job::Cluster>& cluster, std::uint64_t timestamp,
                         const Options& options) {
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t now, cluster->GetTimestamp());
  const std::string time = backup::FormatTimestamp(timestamp);
  // A smaller number is a year or a Unix time, and not a timestamp.
  constexpr std::uint64_t kMinPlausible = std::uint64_t{1} << 52;
  if (timestamp < kMinPlausible && now >= kMinPlausible) {
    return Status(Code::kInvalidArgument,
                  fmt::format("the timestamp {} stands for {}; give a time such as {}", timestamp,
                              time, backup::FormatTimestamp(now)));
  }
  if (timestamp == 0 || timestamp > now) {
    return Status(
        Code::kInvalidArgument,
        "cannot roll back to " + time + "; the cluster's time is " + backup::FormatTimestamp(now));
  }
  RUTILE_ASSIGN_OR_RETURN(const KeyRange range, FindVersionedKeys(cluster, options));
  // A dry run must not release the barrier of an interrupted rollback.
  job::GcBarrier barrier(
      *cluster, fence::NameFor(options.is_dry_run ? "preview" : "rollback", options.ranges),
      options.is_dry_run ? Seconds(60) : kRollbackBarrierTtl, options.work.on_note);
  if (const Status held = barrier.Hold(timestamp); !held.ok()) {
    if (held.code() != Code::kOutOfRange) return held;
    return Status(Code::kOutOfRange,
                  fmt::format("GC has removed the versions of {}; {}", time, kBackupAdvice));
  }
  bool has_begun = false;
  const auto check = [&] {
    RUTILE_RETURN_IF_ERROR(CheckVersionsAreIntact(*cluster, range, timestamp, options.work));
    copy::TxnSide earlier({cluster});
    earlier.ReadAt(timestamp);
    RUTILE_ASSIGN_OR_RETURN(const auto key, earlier.FirstKey(range));
    if (key) return Status();
    return Status(
        Code::kNotFound,
        fmt::format("there were no such transactional keys at {}, so nothing was changed. "
                    "Check the prefix and its --format; raw keys need --from",
                    time));
  };
  const auto change = [&]() -> Result<Outcome> {
    has_begun = !options.is_dry_run;
    RUTILE_ASSIGN_OR_RETURN(const Outcome outcome,
                            Rewrite(cluster, timestamp, range, options.is_dry_run, options.work));
    RUTILE_RETURN_IF_ERROR(barrier.Hold(timestamp));  // This proves that GC has affected no read.
    return outcome;
  };
  Result<Outcome> outcome = RunFenced(*cluster, options, "a rollback to " + time, check, change);
  const bool may_resume = has_begun || job::IsTransient(outcome.status()) ||
                          outcome.status().reason() == Reason::kInterrupted;
  if (outcome.ok() || !may_resume) barrier.Release();
  return outcome;
}

Result<Outcome> Delete(const std::shared_ptr<job::Cluster>& cluster, const Options& options) {
  RUTILE_ASSIGN_OR_RETURN(const KeyRange range, FindVersionedKeys(cluster, options));
  const auto change = [&]() -> Result<Outcome> {
    backup::RestoreTarget target(cluster, options.work);
    RUTILE_ASSIGN_OR_RETURN(const auto parts, target.side(false).DivideAtRegions(range));
    std::atomic<std::uint64_t> deleted = 0;
    job::WorkRunner runner(options.work, parts.size(), "deleting");
    RUTILE_RETURN_IF_ERROR(runner.Run(parts.size(), [&](std::size_t i) {
      RUTILE_ASSIGN_OR_RETURN(
          const std::uint64_t count,
          target.DeleteKeys(backup::RangeOf(false, parts[i]), options.is_dry_run,
                            [&] { return runner.ReportProgress(0, 0); }));
      deleted += count;
      return runner.ReportProgress(1, 0);
    }));
    RUTILE_ASSIGN_OR_RETURN(const auto left, target.side(false).FirstKey(range));
    if (!left || options.is_dry_run) return Outcome{.deleted = deleted};
    return Status(Code::kFailedPrecondition, "the key " + client::DisplayKey(*left) + " remains");
  };
  return RunFenced(
      *cluster, options, "a deletion", [] { return Status(); }, change);
}

}  // namespace rutile::rollback
