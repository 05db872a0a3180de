#include "transfer/migration/migration.h"

#include <algorithm>
#include <atomic>
#include <string>
#include <utility>

#include "job/retry.h"
#include "transfer/copy/session.h"
#include "transfer/fence/fence.h"

namespace rutile::migration {
namespace {

// The lag of a copy that has caught up with TiKV is up to 3 s.
constexpr Duration kMaxCutoverLag = Seconds(5);

Status StillWriting(const std::string& key) {
  return Status(Code::kFailedPrecondition,
                "the key " + client::DisplayKey(key) +
                    " was written after the writers should have stopped; find that writer, and cut "
                    "over again");
}

Result<bool> UsesFeed(const Options& options) {
  if (!options.has_feed || options.copy.is_raw) return options.has_feed;
  copy::Options reader = options.copy;
  reader.only_verifies = true;
  RUTILE_ASSIGN_OR_RETURN(const auto session, copy::Session::Open(reader, /*follows=*/false));
  RUTILE_ASSIGN_OR_RETURN(const client::FeedHazard hazard, session.FindFeedHazard(reader));
  if (hazard) reader.work.on_note("warning: going on with repeated passes, because " + *hazard);
  return !hazard;
}

// Runs a pass, and then withdraws the permission to overwrite, which covered only earlier writes.
Result<copy::Report> RunPass(Options* options) {
  const Clock& clock = *options->copy.work.process;
  const Instant began = clock.Now();
  // These passes stand in for a feed, which would also follow the deletion of the last key.
  options->copy.replaces_follower = options->copy.allows_empty = !options->copy.is_raw;
  RUTILE_ASSIGN_OR_RETURN(copy::Report report, copy::Copy(options->copy));
  if (const auto& mismatches = report.totals.mismatches;
      !options->copy.is_raw && !mismatches.empty()) {
    return Status(Code::kFailedPrecondition,
                  "after a pass, the sides differ in the range that starts at " +
                      client::DisplayKey(mismatches[0].range.lower) + ". " +
                      copy::kSnapshotMismatchAdvice);
  }
  options->copy.overwrites = options->copy.takes_over = false;
  // A resumed pass has skipped the keys that were copied before its interruption.
  if (report.is_resumed) return RunPass(options);
  options->on_pass(report.totals, std::max(clock.Now() - began, copy::kMinQuietTime));
  return report;
}

Status RepeatPasses(Options options) {
  job::Process& process = *options.copy.work.process;
  for (bool is_first = true;; is_first = false) {
    const Instant began = process.Now();
    Status status = RunPass(&options).status();
    if (!status.ok()) {
      if (!job::IsTransient(status)) return status;
      options.copy.work.on_note("warning: " + std::string(status.message()) + "; retrying");
    }
    // The first pass writes all keys, so only the second gives a good prediction.
    const Duration time = is_first || !status.ok() ? Duration() : process.Now() - began;
    RUTILE_RETURN_IF_ERROR(process.Sleep(copy::RestAfterPass(time)));
  }
}

Result<Switch> CutOverWithPasses(Options options, const std::function<Status()>& stop_writers) {
  const Clock& clock = *options.copy.work.process;
  if (stop_writers) {
    RUTILE_RETURN_IF_ERROR(RunPass(&options).status());
    RUTILE_RETURN_IF_ERROR(stop_writers());
  }
  const Instant stopped_at = clock.Now();
  options.on_pass = Options().on_pass;
  options.copy.work.bytes_per_second = 0;
  RUTILE_ASSIGN_OR_RETURN(copy::Report report, RunPass(&options));
  // A pass over raw keys notices the writes during it, but one over a snapshot notices none.
  const bool is_raw = options.copy.is_raw;
  const Duration time = clock.Now() - stopped_at;
  if (!is_raw || (time < copy::kMinQuietTime / 2 && report.totals.mismatches.empty())) {
    RUTILE_RETURN_IF_ERROR(
        options.copy.work.process->Sleep(copy::kMinQuietTime - (is_raw ? 2 * time : time)));
    options.copy.only_verifies = true;
    options.copy.trusts_checksums = !is_raw;
    RUTILE_ASSIGN_OR_RETURN(report, copy::Copy(options.copy));
  }
  if (!report.totals.mismatches.empty()) return StillWriting(report.totals.mismatches[0].first_key);
  return Switch{.timestamp = report.timestamp,
                .source_checksum = report.totals.source_checksum,
                .pause = clock.Now() - stopped_at};
}

// Follows the feed until the lag is small, calls `prepare` while it goes on following, and then
// compares the sides. Without `prepare`, writers are waiting, so the timeout for catching up starts
// at once.
Status CatchUpAndCompare(const Options& options, const copy::CutoverOptions& cutover,
                         const std::function<Status()>& prepare, Switch* result) {
  job::Process& process = *options.copy.work.process;
  std::atomic<bool> is_due = false;
  Status prepared;
  copy::FollowOptions follow = options.follow;
  follow.cutover = cutover;
  follow.is_cutover_due = [&]() -> Result<bool> {
    if (!is_due) return false;
    RUTILE_RETURN_IF_ERROR(prepared);
    return true;
  };
  // Blocking the thread that reports the status also keeps the lag from overwriting a prompt.
  follow.on_status = [&](const copy::FollowStatus& status) {
    if (is_due || !process.CheckStop().ok()) return;
    const bool is_close =
        status.is_consistent && status.lag.value_or(Duration::max()) <= kMaxCutoverLag;
    if (prepare ? !is_close : status.phase != copy::FollowStatus::Phase::kFollowing) {
      return options.follow.on_status(status);
    }
    if (prepare) prepared = prepare();
    is_due = true;
  };
  RUTILE_ASSIGN_OR_RETURN(const copy::FollowReport report, copy::Follow(options.copy, follow));
  RUTILE_RETURN_IF_ERROR(report.caught_up);
  result->timestamp = report.status.timestamp;
  result->repaired_keys += report.verdict.repaired_keys;
  result->source_checksum = report.verdict.source_checksum;
  if (report.verdict.late_key) return StillWriting(*report.verdict.late_key);
  if (!report.verdict.differing_key) return {};
  return Status(Code::kFailedPrecondition,
                "the sides differ, starting with the key " +
                    client::DisplayKey(*report.verdict.differing_key) +
                    ". Either an application has written to the destination, or TiKV's feed has "
                    "omitted a range deletion or an import. To make the destination equal to the "
                    "source, cut over with --overwrite");
}

Result<Switch> CutOverWithFeed(const Options& options,
                               const std::function<Status()>& stop_writers) {
  const Clock& clock = *options.copy.work.process;
  Instant stopped_at = clock.Now();
  Switch result;
  copy::CutoverOptions cutover{.max_read_bytes = UINT64_MAX, .repairs = options.copy.overwrites};
  if (stop_writers) {
    options.copy.work.on_note("comparing all keys while the application runs");
    RUTILE_RETURN_IF_ERROR(CatchUpAndCompare(
        options, cutover, [] { return Status(); }, &result));
    cutover.max_read_bytes = copy::CutoverOptions().max_read_bytes;
  }
  cutover.needs_stopped_writers = true;
  Options unlimited = options;
  unlimited.copy.work.bytes_per_second = 0;
  const std::function<Status()> prepare = [&] {
    Status status = stop_writers();
    stopped_at = clock.Now();
    return status;
  };
  RUTILE_RETURN_IF_ERROR(
      CatchUpAndCompare(unlimited, cutover, stop_writers ? prepare : nullptr, &result));
  result.pause = clock.Now() - stopped_at;
  return result;
}

}  // namespace

Status KeepCurrent(Options options) {
  options.copy.fences = true;
  RUTILE_ASSIGN_OR_RETURN(const bool uses_feed, UsesFeed(options));
  if (!uses_feed) return RepeatPasses(options);
  copy::FollowOptions follow = options.follow;
  follow.is_cutover_due = [] { return Result(false); };
  return copy::Follow(options.copy, follow).status();
}

Result<Switch> CutOver(Options options, const std::function<Status()>& stop_writers) {
  options.copy.fences = true;
  RUTILE_ASSIGN_OR_RETURN(const bool uses_feed, UsesFeed(options));
  RUTILE_ASSIGN_OR_RETURN(const Switch result, uses_feed
                                                   ? CutOverWithFeed(options, stop_writers)
                                                   : CutOverWithPasses(options, stop_writers));
  options.copy.only_verifies = true;
  RUTILE_ASSIGN_OR_RETURN(const auto session, copy::Session::Open(options.copy, /*follows=*/false));
  RUTILE_RETURN_IF_ERROR(fence::Lift(session.destination->cluster(), session.name));
  return result;
}

}  // namespace rutile::migration
