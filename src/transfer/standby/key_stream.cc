#include "transfer/standby/key_stream.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "base/backoff.h"
#include "job/expiry_clock.h"
#include "job/retry.h"
#include "transfer/copy/follow/first_timestamp.h"
#include "transfer/copy/passes.h"
#include "transfer/copy/segments.h"
#include "transfer/repository/ranges.h"
#include "transfer/standby/standby_record.h"

namespace rutile::standby {
namespace {

// Each write costs a change of the job's record, so changes are collected for this long.
constexpr Duration kStreamWriteInterval = Milliseconds(100);
// This value of `consistent_from` says that a comparison of all keys is unfinished.
constexpr std::uint64_t kComparing = UINT64_MAX;

}  // namespace

KeyStream::KeyStream(cluster_job::Run& run, const std::shared_ptr<job::Cluster>& primary,
                     bool is_raw)
    : run_(run),
      primary_(*primary),
      is_raw_(is_raw),
      activity_(is_raw ? "raw keys" : "transactional keys"),
      keys_(backup::KeysOf(backup::AllKeys(primary->api(), is_raw))),
      source_(primary, work_),
      destination_(run.cluster(), work_),
      barrier_(*primary, BarrierOf(run.cluster()->id(), is_raw), kBarrierTtl, job::IgnoreNote),
      fallback_barrier_(*run.cluster(), kFallbackBarrier, 30 * kBarrierTtl, job::IgnoreNote),
      saved_(is_raw ? run.claimed().standby().raw() : run.claimed().standby().transactional()),
      fallback_timestamp_(is_raw ? 0 : run.claimed().standby().fallback_timestamp()),
      fallback_checkpoint_(run.claimed().standby().fallback_checkpoint()) {
  if (!is_raw) static_cast<copy::TxnSide&>(destination_.side(false)).WriteAsReplica();
}

void KeyStream::Follow() {
  for (Backoff pauses(Milliseconds(200), Seconds(2));;) {
    const Status error = Attempt();
    run_.Report(activity_, error);
    if (!run_.process().Sleep(pauses.Next()).ok()) return;
  }
}

Status KeyStream::Attempt() {
  if (fallback_timestamp_ != 0) {
    // If GC has passed it, only a promotion before the next consistent state fails.
    const Status held = fallback_barrier_.Hold(fallback_timestamp_);
    if (held.code() != Code::kOutOfRange) RUTILE_RETURN_IF_ERROR(held);
  }
  must_compare_ |= saved_.checkpoint() == 0 || saved_.consistent_from() == kComparing;
  if (must_compare_) RUTILE_RETURN_IF_ERROR(CompareAll());
  Status status = barrier_.Hold(saved_.checkpoint());
  if (status.ok()) status = Replicate();
  must_compare_ |= status.code() == Code::kOutOfRange;
  return status;
}

job::BlockingWatch KeyStream::OpenWatch(std::uint64_t since) {
  return {run_.process(),
          primary_.StartWatch({.range = keys_,
                               .is_raw = is_raw_,
                               .since = since,
                               .needs_timestamps = true,
                               .spans_keyspaces = true,
                               .gc_ttl = {},
                               .max_buffer_bytes = run_.host().buffer_bytes(),
                               .max_outage = primary_.timeout()}),
          work_.on_note};
}

Status KeyStream::CompareAll() {
  const auto first_timestamp = [this] {
    job::BlockingWatch watch = OpenWatch(/*since=*/0);
    return copy::AwaitFirstTimestamp(primary_, watch,
                                     [this] { return run_.process().CheckStop(); });
  };
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t timestamp, first_timestamp());
  RUTILE_RETURN_IF_ERROR(
      SavePosition({.checkpoint = saved_.checkpoint(), .consistent_from = kComparing}));
  RUTILE_RETURN_IF_ERROR(barrier_.Hold(timestamp));
  run_.Report(activity_, {});
  work_.on_note(fmt::format("comparing all {} with the primary", activity_));
  ReadSourceAt(timestamp);
  RUTILE_RETURN_IF_ERROR(Transfer(keys_, /*is_whole=*/true));
  RUTILE_RETURN_IF_ERROR(barrier_.Hold(timestamp));  // This proves that GC has affected no read.
  // The comparison has seen raw writes, range deletions and imports that the feed will deliver.
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t now, primary_.GetTimestamp());
  RUTILE_RETURN_IF_ERROR(SavePosition({.checkpoint = timestamp, .consistent_from = now}));
  must_compare_ = false;
  return {};
}

Status KeyStream::Transfer(const KeyRange& range, bool is_whole) {
  constexpr std::size_t kSegments = 16;
  constexpr std::uint64_t kMaxRereadBytes = std::uint64_t{64} << 20;
  copy::ClusterSide& source = source_.side(is_raw_);
  RUTILE_ASSIGN_OR_RETURN(std::vector<KeyRange> parts, source.DivideAtRegions(range));
  if (is_whole) {
    RUTILE_ASSIGN_OR_RETURN(parts, copy::DivideRanges(source, std::move(parts), kSegments,
                                                      [this] { return primary_.Now(); }));
  }
  copy::Passes passes(source, destination_.side(is_raw_), copy::NewSegments(parts));
  // A fallback could not undo an ingestion.
  if (is_whole && !saved_.is_complete()) passes.AllowIngestion();
  do {
    RUTILE_RETURN_IF_ERROR(passes.Transfer(work_, [] { return Status(); }));
    // Raw keys differ wherever they have been written since.
    if (is_raw_ || !is_whole) return {};
    RUTILE_RETURN_IF_ERROR(passes.Verify(work_, kMaxRereadBytes));
  } while (passes.RewindSourceChanges());
  if (passes.totals().mismatches.empty()) return {};
  return {Code::kUnavailable, "after a comparison, the keys still differ from the primary's"};
}

Status KeyStream::Replicate() {
  job::BlockingWatch watch = OpenWatch(saved_.checkpoint());
  job::ExpiryClock expiry_clock(primary_, /*max_heartbeat_age=*/Seconds(2));
  copy::Replicator replicator(
      {.is_raw = is_raw_}, {saved_.checkpoint(), saved_.pending(), saved_.consistent_from()},
      source_.side(is_raw_), destination_.side(is_raw_), *this, expiry_clock);
  for (Instant written_at = {};;) {
    RUTILE_RETURN_IF_ERROR(run_.process().CheckStop());
    RUTILE_RETURN_IF_ERROR(barrier_.Check());
    Result<std::optional<client::WatchBatch>> next = watch.Next(kStreamWriteInterval);
    if (const Status& error = next.status(); !error.ok()) {
      // A transaction exceeds the buffer, or the raw history has a gap.
      must_compare_ =
          error.code() == Code::kResourceExhausted ||
          (is_raw_ && error.code() == Code::kFailedPrecondition && !job::EndsJob(error));
      return Status(error).WithContext("the primary's change feed");
    }
    if (std::optional<client::WatchBatch>& batch = next.value()) {
      if (std::ranges::any_of(batch->changes, &client::Change::expires_at)) {
        RUTILE_RETURN_IF_ERROR(expiry_clock.Refresh());
      }
      RUTILE_RETURN_IF_ERROR(replicator.Add(*std::move(batch)));
    }
    if (primary_.Now() - written_at < kStreamWriteInterval) continue;
    written_at = primary_.Now();
    RUTILE_RETURN_IF_ERROR(replicator.Flush());
    if (replicator.position().checkpoint == saved_.checkpoint()) continue;
    run_.Report(activity_, {});
    RUTILE_RETURN_IF_ERROR(SavePosition(replicator.position()));
  }
}

Status KeyStream::SavePosition(const copy::Position& position) {
  StandbyPosition next;
  next.set_checkpoint(position.checkpoint);
  next.set_pending(position.pending);
  next.set_consistent_from(position.consistent_from);
  next.set_is_complete(saved_.is_complete() || IsConsistent(next));
  if (!is_raw_ && IsConsistent(saved_) && !IsConsistent(next) && fallback_timestamp_ == 0) {
    RUTILE_ASSIGN_OR_RETURN(const std::uint64_t now, run_.cluster()->GetTimestamp());
    RUTILE_RETURN_IF_ERROR(fallback_barrier_.Hold(now));
    fallback_timestamp_ = now;
    fallback_checkpoint_ = saved_.checkpoint();
  }
  const bool needs_fallback = fallback_timestamp_ != 0 && !IsConsistent(next);
  RUTILE_RETURN_IF_ERROR(run_.Update([&](ClusterJob* job) {
    Standby& standby = *job->mutable_standby();
    *(is_raw_ ? standby.mutable_raw() : standby.mutable_transactional()) = next;
    if (is_raw_) return;
    standby.set_fallback_timestamp(needs_fallback ? fallback_timestamp_ : 0);
    standby.set_fallback_checkpoint(needs_fallback ? fallback_checkpoint_ : 0);
  }));
  saved_ = next;
  if (position.consistent_from != kComparing) barrier_.Advance(position.checkpoint);
  if (!needs_fallback && std::exchange(fallback_timestamp_, 0) != 0) fallback_barrier_.Release();
  return {};
}

void KeyStream::ReadSourceAt(std::uint64_t timestamp) {
  static_cast<copy::TxnSide&>(source_.side(/*is_raw=*/false)).ReadAt(timestamp);
}

}  // namespace rutile::standby
