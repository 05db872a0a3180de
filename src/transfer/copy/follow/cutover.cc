#include "transfer/copy/follow/cutover.h"

#include <fmt/core.h>

#include <algorithm>
#include <functional>
#include <utility>
#include <vector>

#include "transfer/copy/segments.h"
#include "transfer/copy/txn_side.h"

namespace rutile::copy {
namespace {

// A segment whose checksums differ is read by one thread, so it should be smaller than a region.
constexpr std::size_t kCutoverSegments = 32;

// Passes the keys that have changed between `resolved` and now to `visit`.
Status DrainFeed(job::Cluster& source, job::BlockingWatch& watch, std::uint64_t resolved,
                 const std::function<void(const std::string&)>& visit) {
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t now, source.GetTimestamp());
  for (Instant deadline = source.Now() + source.timeout(); resolved < now;) {
    if (source.Now() >= deadline) return FeedNotDrained(source.timeout());
    const Result<std::optional<client::WatchBatch>> batch = watch.Next(Milliseconds(100));
    RUTILE_RETURN_IF_ERROR(batch.status().WithContext("the source's change feed"));
    if (!batch.value()) continue;
    for (const client::Change& change : batch.value()->changes) visit(change.key);
    if (batch.value()->resolved_ts > resolved) deadline = source.Now() + source.timeout();
    resolved = batch.value()->resolved_ts;
  }
  return {};
}

// Copies the ranges of `mismatches`, and compares them again.
Result<Totals> Repair(const Session& session, const job::WorkOptions& work,
                      const std::vector<Mismatch>& mismatches) {
  std::vector<KeyRange> ranges;
  ranges.reserve(mismatches.size());
  for (const Mismatch& one : mismatches) {
    ranges.push_back(one.keys == 0 ? one.range : KeyRange{one.first_key, one.end_key});
  }
  Passes passes(*session.source, *session.destination, NewSegments(ranges));
  RUTILE_RETURN_IF_ERROR(passes.Transfer(work, [] { return Status(); }));
  RUTILE_RETURN_IF_ERROR(passes.Verify(work));
  return passes.totals();
}

}  // namespace

Result<Verdict> CompareSides(const Options& options, const CutoverOptions& cutover,
                             const Session& session, job::BlockingWatch* watch,
                             std::uint64_t checkpoint) {
  ClusterSide& source = *session.source;
  job::Process& process = *options.work.process;
  const Instant quiet_until = process.Now() + kMinQuietTime;
  if (!options.is_raw) static_cast<TxnSide&>(source).ReadAt(checkpoint);
  RUTILE_ASSIGN_OR_RETURN(std::vector<KeyRange> parts, source.DivideAtRegions(options.range));
  if (cutover.repairs) {
    RUTILE_ASSIGN_OR_RETURN(parts, DivideRanges(source, std::move(parts), kCutoverSegments,
                                                [&process] { return process.Now(); }));
  }
  Passes passes(source, *session.destination, NewSegments(parts));
  RUTILE_RETURN_IF_ERROR(passes.Verify(options.work, cutover.max_read_bytes));
  Totals totals = passes.totals();
  Verdict verdict{.source_checksum = totals.source_checksum};
  if (cutover.repairs && !totals.mismatches.empty()) {
    RUTILE_ASSIGN_OR_RETURN(totals, Repair(session, options.work, totals.mismatches));
    verdict.repaired_keys = totals.written_pairs + totals.deleted_keys;
  }
  if (cutover.needs_stopped_writers) {
    RUTILE_RETURN_IF_ERROR(process.Sleep(std::max(quiet_until - process.Now(), Duration())));
  }
  // Raw keys have no snapshot, so those that the source has changed since do not count.
  const bool excuses = options.is_raw && !totals.mismatches.empty() &&
                       totals.differing.size() < Passes::kMaxListedKeys;
  if (checkpoint != 0 && (excuses || cutover.needs_stopped_writers)) {
    const auto visit = [&](const std::string& key) {
      if (excuses) totals.differing.erase(key);
      if (cutover.needs_stopped_writers) verdict.late_key = key;
    };
    RUTILE_RETURN_IF_ERROR(DrainFeed(source.cluster(), *watch, checkpoint, visit));
  }
  if (!totals.differing.empty()) {
    verdict.differing_key = *totals.differing.begin();
  } else if (!totals.mismatches.empty() && !excuses) {
    verdict.differing_key = totals.mismatches.front().range.lower;
  }
  return verdict;
}

Status FeedNotDrained(Duration timeout) {
  return Status(Code::kDeadlineExceeded,
                fmt::format("the change feed was not drained within the --timeout of {} ms",
                            ToMilliseconds(timeout)));
}

}  // namespace rutile::copy
