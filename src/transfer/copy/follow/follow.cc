#include "transfer/copy/follow/follow.h"

#include <fmt/core.h>

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "base/mutex.h"
#include "job/blocking_watch.h"
#include "job/expiry_clock.h"
#include "job/gc_barrier.h"
#include "job/retry.h"
#include "transfer/copy/follow/first_timestamp.h"
#include "transfer/copy/follow/replicator.h"
#include "transfer/copy/session.h"
#include "transfer/copy/txn_side.h"

namespace rutile::copy {
namespace {

// Each write costs a sync of the state file, so changes are collected for this long.
constexpr Duration kWriteInterval = Milliseconds(100);
constexpr Duration kStatusInterval = Seconds(1);

Result<std::optional<client::WatchBatch>> ReadFeed(job::BlockingWatch& watch) {
  Result<std::optional<client::WatchBatch>> batch = watch.Next(kWriteInterval);
  if (batch.ok()) return batch;
  return batch.status().WithContext("the source's change feed");
}

// Runs a copy that follows, as a series of attempts. Each one starts from the last state, as a new
// process would, so an outage and a kill are recovered from in the same way.
//
// Run() uses the calling thread. Other threads report the status, record the phase and look for
// cycles.
class Follower final : private Replicator::Host {
 public:
  Follower(const Options& options, const FollowOptions& follow, const Session& session,
           bool has_feed)
      : options_(options),
        follow_(follow),
        session_(session),
        has_feed_(has_feed),
        state_(session.earlier) {}

  Result<FollowReport> Run() {
    if (!options_.is_raw) static_cast<TxnSide&>(*session_.destination).WriteAsReplica();
    const auto reporter = process_.Every(kStatusInterval, [this] { ReportStatus(); });
    const auto tracer = process_.Every(2 * kStatusInterval, [this] { PollSource(); });
    auto recorder = process_.Every(kWriteInterval, [this] { RecordPhase(); });
    Status status = Attempt();
    while (!status.ok() && PrepareRetry(&status)) status = Attempt();
    if (!status.ok()) follow_.on_failure();
    recorder = nullptr;
    RecordPhase();
    if (!state_ || !state_->follow || status.code() == Code::kOutOfRange) barrier_.Release();
    const bool is_following = state_ && state_->follow && state_->segments.empty();
    // From a checkpoint, the next run writes only the keys that the source has changed.
    const bool will_compare = state_ && (!is_following || (state_->timestamp == 0 && !status.ok()));
    if (will_compare && !options_.overwrites) RecordDestination();
    if (!process_.CheckStop().ok()) {
      return Status(Code::kFailedPrecondition,
                    "paused; run the same command again to resume the copy");
    }
    if (!stop_deadline_ || !is_following || !(status.ok() || job::IsTransient(status)))
      return status;
    const bool has_switched = status.ok() && follow_.cutover.needs_stopped_writers &&
                              !verdict_.differing_key && !verdict_.late_key;
    RUTILE_RETURN_IF_ERROR(has_switched || !follow_.is_cutover_due ? Finish(status.ok())
                                                                   : Save(*state_));
    return FollowReport{.status = FollowStatusOf(*state_, process_.WallMillis()),
                        .caught_up = status,
                        .verdict = verdict_,
                        .state_path = session_.state_path};
  }

 private:
  Duration timeout() const { return options_.source.client.txn.timeout; }

  Status Finish(bool has_caught_up) {
    State stopped = *state_;
    stopped.follow->is_stopped = true;
    if (verdict_.differing_key) stopped.follow->position.consistent_from = UINT64_MAX;
    RUTILE_RETURN_IF_ERROR(Save(std::move(stopped)));
    if (has_caught_up) barrier_.Release();  // After an outage, it expires by itself.
    session_.ownership->Finish();
    return session_.ownership->lost();
  }

  // Returns whether the copy has been asked to stop. The first such call starts the bounded wait.
  bool IsStopping() {
    const Result<bool> answer = follow_.is_cutover_due ? follow_.is_cutover_due() : false;
    const bool is_due = answer.ok() && answer.value();
    if (!stop_deadline_ && (is_due || process_.stop() != job::Stop::kNone))
      stop_deadline_ = process_.Now() + timeout();
    return stop_deadline_.has_value();
  }

  // Returns whether to make another attempt after `*error`, which it may explain further.
  bool PrepareRetry(Status* error) {
    const std::string message(error->message());
    if (error->code() == Code::kOutOfRange) {
      if (options_.overwrites && !must_compare_ && !IsStopping()) {
        options_.work.on_note("warning: " + message + "; comparing all keys again");
        must_compare_ = true;
        return true;
      }
      *error = Status(
          Code::kOutOfRange,
          fmt::format("the source no longer has the changes since the copy's checkpoint ({}). Pass "
                      "--overwrite to compare all keys again, which writes only what differs, and "
                      "use a --safe-point-ttl that is longer than any interruption",
                      message));
      return false;
    }
    if (!job::IsTransient(*error)) return false;
    if (IsStopping() && process_.Now() >= *stop_deadline_) return false;
    // Before the first state, an error is more likely a mistake in the command than an outage.
    if (!state_ || !state_->follow) return false;
    options_.work.on_note("warning: " + message + "; retrying");
    // Applications may fail over to the destination while the source is down.
    if (!IsStopping() && !source_.GetTimestamp(job::kBriefTimeout).ok()) RecordDestination();
    return process_.Sleep(backoff_.Next()).ok();
  }

  void RecordDestination() {
    if (state_->follow && session_.RecordDestination(options_, &*state_))
      static_cast<void>(Save(*state_));
  }

  // Fails if others have written since RecordDestination(). Otherwise it drops that record.
  Status CheckDestination() {
    if (!state_->destination || state_->OnlyAdds(options_.is_raw) || WasStopped()) return {};
    RUTILE_RETURN_IF_ERROR(GetSourceTimestamp().status());
    // The --overwrite with which this process began does not cover a failover since then.
    Options options = options_;
    options.overwrites &= !session_.ownership->is_claimed();
    RUTILE_RETURN_IF_ERROR(session_.CheckDestinationIsUnchanged(options, *state_));
    must_compare_ |= options.overwrites;
    state_->destination.reset();
    return {};
  }

  // Returns an error if the copy must not go on.
  Status Check() {
    RUTILE_RETURN_IF_ERROR(process_.CheckStop());
    RUTILE_RETURN_IF_ERROR(session_.ownership->lost());
    RUTILE_RETURN_IF_ERROR(barrier_.Check());
    if (follow_.is_cutover_due) RUTILE_RETURN_IF_ERROR(follow_.is_cutover_due().status());
    MutexLock lock(mutex_);
    return source_error_;
  }

  // The timestamp also keeps the source's clock current.
  void PollSource() {
    Status status = source_.GetTimestamp(job::kBriefTimeout).status();
    if (status.ok() && session_.ownership->is_claimed()) {
      status = session_.TraceSources(options_, job::kBriefTimeout);
    }
    MutexLock lock(mutex_);
    if (status.code() == Code::kAlreadyExists || client::IsOtherCluster(status)) {
      source_error_ = std::move(status);
    }
  }

  // A cutover is recorded at once, because the process may be ended while it waits for a lost
  // source. The next run must not write over what applications have written since.
  void RecordPhase() {
    const char* phase =
        process_.stop() == job::Stop::kCutOver ? kCuttingOverPhase : kFollowingPhase;
    {
      MutexLock lock(mutex_);
      if (!published_ || !session_.ownership->is_claimed()) return;
      // The destination does not become incomplete when the keys are compared again.
      was_complete_ |= published_->segments.empty();
      if (!was_complete_) phase = kIncompletePhase;
    }
    session_.SetPhase(phase);
    if (std::exchange(recorded_phase_, phase) != phase) session_.ownership->Flush();
  }

  bool WasStopped() const { return state_ && state_->follow && state_->follow->is_stopped; }

  Status Attempt() {
    const bool is_finished_copy = state_ && !state_->follow && state_->segments.empty();
    if (state_ && !is_finished_copy) RUTILE_RETURN_IF_ERROR(CheckDestination());
    if (!state_ || state_->timestamp == 0 || is_finished_copy || must_compare_ || WasStopped()) {
      return Start();
    }
    const std::uint64_t checkpoint =
        state_->follow ? state_->follow->position.checkpoint : state_->timestamp;
    RUTILE_RETURN_IF_ERROR(GetSourceTimestamp().status());
    // The barrier must not pass the checkpoint in the file.
    if (state_ != session_.earlier) RUTILE_RETURN_IF_ERROR(Save(*state_));
    RUTILE_RETURN_IF_ERROR(barrier_.Hold(checkpoint));
    if (!state_->segments.empty()) session_.SetPhase(kIncompletePhase);
    RUTILE_RETURN_IF_ERROR(session_.Claim(options_));
    options_.work.on_note(fmt::format("resuming the copy that {} records, at timestamp {}",
                                      session_.state_path, checkpoint));
    if (!state_->segments.empty()) RUTILE_RETURN_IF_ERROR(CopyAll(checkpoint, /*resumes=*/true));
    return FollowFromCheckpoint();
  }

  // Compares all keys, and follows from there.
  Status Start() {
    if (WasStopped() && !options_.overwrites) {
      return Status(Code::kFailedPrecondition,
                    "the copy was stopped for a cutover, so applications may have written to the "
                    "destination since; nothing was written. Pass --overwrite to discard such "
                    "writes and follow again");
    }
    std::optional<job::BlockingWatch> watch;
    if (has_feed_) watch.emplace(OpenWatch(/*since=*/0));
    const auto check = [this] { return IsStopping() ? Interrupted() : Status(); };
    RUTILE_ASSIGN_OR_RETURN(
        const std::uint64_t timestamp,
        watch ? AwaitFirstTimestamp(source_, *watch, check) : GetSourceTimestamp());
    if (timestamp == 0 && follow_.is_cutover_due) {
      return Status(
          Code::kFailedPrecondition,
          "the source no longer keeps raw history; turn its setting raw-history on again");
    }
    // The barrier is about to leave the checkpoint, so the next run must not start from there.
    if (must_compare_ && !options_.overwrites) {
      state_->timestamp = 0;
      RUTILE_RETURN_IF_ERROR(Save(*state_));
    }
    if (timestamp == 0) {
      barrier_.Release();
      options_.work.on_note(
          "warning: the source keeps no raw history, so the copy follows live: it has no "
          "timestamps, and compares the keys again after each gap or restart. To avoid that, turn "
          "on the source's setting raw-history and restart the copy");
      RUTILE_RETURN_IF_ERROR(CopyAll(0, /*resumes=*/false));
      return Replicate(*watch);
    }
    // The changes during a long copy would not fit into memory, so they are read afterwards.
    watch.reset();
    RUTILE_RETURN_IF_ERROR(barrier_.Hold(timestamp));
    options_.work.on_note(fmt::format(
        "copying the range, to follow it from timestamp {}; after an interruption, the service "
        "safe point {} holds back the source's GC for {} s",
        timestamp, barrier_.service(), ToMilliseconds(options_.safe_point_ttl) / 1000));
    RUTILE_RETURN_IF_ERROR(CopyAll(timestamp, /*resumes=*/false));
    return FollowFromCheckpoint();
  }

  job::BlockingWatch OpenWatch(std::uint64_t since) {
    return {process_,
            source_.StartWatch({.range = options_.range,
                                .is_raw = options_.is_raw,
                                .since = since,
                                .gc_ttl = Duration(),
                                .max_buffer_bytes = follow_.buffer_bytes,
                                .max_outage = timeout(),
                                .assumes_no_raw_writes = options_.assumes_no_raw_writes},
                               session_.source->keyspace()),
            options_.work.on_note};
  }

  static Status Interrupted() {
    return Status(Code::kFailedPrecondition,
                  "stopped before all keys were copied, so the destination is incomplete; run the "
                  "same command again to resume the copy");
  }

  Status CopyAll(std::uint64_t timestamp, bool resumes) {
    const std::optional<State> earlier = state_;
    const InitialCopy plan{
        .timestamp = timestamp,
        .resumes = resumes,
        .owns_destination = earlier && (earlier->follow || !earlier->segments.empty()),
        .save = [this](const State& state) {
          must_compare_ = false;
          return Save(state);
        }};
    Options options = options_;
    options.work.check = [this] { return IsStopping() ? Interrupted() : Check(); };
    RUTILE_ASSIGN_OR_RETURN(State copied, CopyToFollow(options, session_, earlier, plan));
    // This proves that GC has not affected any read.
    if (timestamp != 0) RUTILE_RETURN_IF_ERROR(barrier_.Hold(timestamp));
    if (timestamp != 0 && options_.is_raw) {
      RUTILE_ASSIGN_OR_RETURN(copied.follow->position.consistent_from, source_.GetTimestamp());
    }
    return Save(std::move(copied));
  }

  Status FollowFromCheckpoint() {
    if (!has_feed_) return FollowInPasses();
    job::BlockingWatch watch = OpenWatch(state_->follow->position.checkpoint);
    return Replicate(watch);
  }

  // Repeats passes until one has begun after the request to stop.
  Status FollowInPasses() {
    if (!state_->destination) {
      // If a feed has advanced the checkpoint, it may have dropped commits below it.
      Position& position = state_->follow->position;
      if (position.checkpoint > state_->timestamp && position.checkpoint >= position.pending) {
        position.consistent_from = std::max(position.consistent_from, position.checkpoint + 1);
      }
      RUTILE_RETURN_IF_ERROR(SaveWithChecksum());
    }
    job::WorkOptions work = options_.work;
    work.check = [this] { return IsStopping() ? Interrupted() : Check(); };
    for (Instant due = process_.Now(); !IsStopping();) {
      RUTILE_RETURN_IF_ERROR(Check());
      const Instant began = process_.Now();
      if (began < due) {
        RUTILE_RETURN_IF_ERROR(process_.Sleep(kWriteInterval));
        continue;
      }
      if (Status status = RunPass(work); !status.ok() && !IsStopping()) return status;
      due = process_.Now() + RestAfterPass(process_.Now() - began);
    }
    work.check = [this] { return Check(); };
    work.bytes_per_second = 0;
    RUTILE_RETURN_IF_ERROR(RunPass(work));
    return CutOver(/*watch=*/nullptr);
  }

  // Makes the destination equal to a new snapshot, in one transaction if that fits into the buffer.
  Status RunPass(const job::WorkOptions& work) {
    RUTILE_ASSIGN_OR_RETURN(const std::uint64_t timestamp, GetSourceTimestamp());
    ReadSourceAt(timestamp);
    RUTILE_ASSIGN_OR_RETURN(const auto parts, session_.source->DivideAtRegions(options_.range));
    Passes passes(*session_.source, *session_.destination, NewSegments(parts));
    RUTILE_ASSIGN_OR_RETURN(std::optional<Changes> changes,
                            passes.Collect(work, follow_.buffer_bytes));
    Position position = state_->follow->position;
    // This proves that GC has not affected any read.
    RUTILE_RETURN_IF_ERROR(barrier_.Hold(position.checkpoint));
    if (!changes || !changes->puts.empty() || !changes->deletes.empty()) {
      RUTILE_RETURN_IF_ERROR(CheckDestination());
      position.pending = timestamp;
      if (!changes) position.consistent_from = timestamp;
      RUTILE_RETURN_IF_ERROR(SavePosition(position));
      RUTILE_RETURN_IF_ERROR(changes ? session_.destination->Write(*std::move(changes))
                                           .WithContext("writing to the destination")
                                     : passes.Transfer(work, [] { return Status(); }));
    }
    state_->follow->position.checkpoint = timestamp;
    backoff_.Reset();
    return state_->destination ? Save(*state_) : SaveWithChecksum();
  }

  // A pass would undo the writes of others, so the next one compares this checksum first.
  Status SaveWithChecksum() {
    RUTILE_ASSIGN_OR_RETURN(const auto parts,
                            session_.destination->DivideAtRegions(options_.range));
    RUTILE_ASSIGN_OR_RETURN(state_->destination,
                            session_.destination->ComputeChecksum(parts, options_.work));
    return Save(*state_);
  }

  // Returns the next batch, and turns the errors that need it into advice or another attempt.
  Result<std::optional<client::WatchBatch>> NextBatch(job::BlockingWatch& watch) {
    Result<std::optional<client::WatchBatch>> batch = ReadFeed(watch);
    if (batch.ok() || state_->timestamp == 0) return batch;
    const Status& error = batch.status();
    if (error.code() == Code::kResourceExhausted) {
      return Status(Code::kFailedPrecondition,
                    std::string(error.message()) +
                        "; run the command again with a larger --buffer-bytes, or once without "
                        "--follow and with --overwrite to get past that transaction");
    }
    if (options_.is_raw && error.code() == Code::kFailedPrecondition && !job::EndsJob(error)) {
      must_compare_ = true;  // The source's raw history has a gap.
      return Status(Code::kUnavailable, error.message());
    }
    return batch;
  }

  // Applies the changes of `watch` until the copy has caught up after a request to stop.
  Status Replicate(job::BlockingWatch& watch) {
    // The source may be TiKV, whose stores send a heartbeat every 10 s.
    job::ExpiryClock expiry_clock(source_, /*max_heartbeat_age=*/Seconds(12));
    Replicator replicator({.is_raw = options_.is_raw, .preserves_ttls = options_.preserves_ttls},
                          state_->follow->position, *session_.source, *session_.destination, *this,
                          expiry_clock);
    const Position& position = replicator.position();
    std::optional<std::uint64_t> target;  // A timestamp from after the request to stop.
    Instant target_taken_at = {};
    Instant written_at = {};
    while (true) {
      RUTILE_RETURN_IF_ERROR(Check());
      if (IsStopping() && !target) {
        RUTILE_ASSIGN_OR_RETURN(target, source_.GetTimestamp());
        target_taken_at = process_.Now();
      }
      RUTILE_ASSIGN_OR_RETURN(std::optional<client::WatchBatch> batch, NextBatch(watch));
      // Without timestamps, only a silent feed suggests that nothing is left to apply.
      const bool is_silent = batch && batch->changes.empty() && target &&
                             process_.Now() - target_taken_at >= kStatusInterval;
      if (batch) {
        if (follow_.cutover.needs_stopped_writers && target && !batch->changes.empty() &&
            batch->changes.back().commit_ts > *target) {
          verdict_.late_key = batch->changes.back().key;
          return {};
        }
        state_->follow->is_stopped = false;
        if (std::ranges::any_of(batch->changes, &client::Change::expires_at)) {
          RUTILE_RETURN_IF_ERROR(expiry_clock.Refresh());
        }
        RUTILE_RETURN_IF_ERROR(replicator.Add(std::move(*batch)));
      }
      if (target || process_.Now() - written_at >= kWriteInterval) {
        written_at = process_.Now();
        RUTILE_RETURN_IF_ERROR(replicator.Flush());
        if (batch) backoff_.Reset();
      }
      state_->follow->position = position;
      Publish();
      if (process_.Now() - saved_at_ >= kStatusInterval) RUTILE_RETURN_IF_ERROR(Save(*state_));
      if (!target) continue;
      const std::uint64_t needed = std::max({*target, position.pending, position.consistent_from});
      if (position.checkpoint == 0 ? is_silent : position.checkpoint >= needed) {
        return CutOver(&watch);
      }
      if (process_.Now() >= *stop_deadline_) return FeedNotDrained(timeout());
    }
  }

  Status CutOver(job::BlockingWatch* watch) {
    // A repair makes the destination depend on this checkpoint.
    RUTILE_RETURN_IF_ERROR(Save(*state_));
    RUTILE_ASSIGN_OR_RETURN(verdict_, CompareSides(options_, follow_.cutover, session_, watch,
                                                   state_->follow->position.checkpoint));
    if (options_.is_raw && verdict_.repaired_keys > 0 && !follow_.cutover.needs_stopped_writers) {
      RUTILE_ASSIGN_OR_RETURN(state_->follow->position.consistent_from, GetSourceTimestamp());
    }
    return {};
  }

  Status SavePosition(const Position& position) override {
    state_->follow->position = position;
    return Save(*state_);
  }

  void ReadSourceAt(std::uint64_t timestamp) override {
    static_cast<TxnSide&>(*session_.source).ReadAt(timestamp);
  }

  Status CopyRange(const KeyRange& range) override {
    options_.work.on_note(
        fmt::format("comparing the range [{}, {}) again, after {}", client::DisplayKey(range.lower),
                    range.upper.empty() ? "end" : client::DisplayKey(range.upper),
                    state_->timestamp == 0 ? "a gap in the feed, an import or a range deletion"
                                           : "an import or a range deletion"));
    RUTILE_ASSIGN_OR_RETURN(const std::vector<KeyRange> parts,
                            session_.source->DivideAtRegions(range));
    job::WorkOptions work = options_.work;
    work.check = [this] {
      return IsStopping() && process_.Now() >= *stop_deadline_ ? FeedNotDrained(timeout())
                                                               : Check();
    };
    return Passes(*session_.source, *session_.destination, NewSegments(parts)).Transfer(work, [] {
      return Status();
    });
  }

  Result<std::uint64_t> GetSourceTimestamp() override { return source_.GetTimestamp(); }

  Status Save(State state) {
    state_ = std::move(state);
    state_->first_expiry = session_.ExpirySoFar();
    Publish();
    RUTILE_RETURN_IF_ERROR(session_.file->Save(EncodeState(*state_)));
    saved_at_ = process_.Now();
    if (state_->follow) barrier_.Advance(state_->follow->position.checkpoint);
    return {};
  }

  // Measures the lag, and passes the state to the thread that reports it.
  void Publish() {
    if (!state_->follow) return;
    FollowState& follow = *state_->follow;
    const std::uint64_t checkpoint = follow.position.checkpoint;
    const std::uint64_t then = client::PhysicalMillis(client::Timestamp(checkpoint));
    follow.lag_ms = checkpoint == 0 ? 0 : std::max(source_.WallMillis(), then) - then;
    follow.updated_at_ms = process_.WallMillis();
    MutexLock lock(mutex_);
    published_ = state_;
  }

  void ReportStatus() {
    std::optional<FollowStatus> status;
    {
      MutexLock lock(mutex_);
      if (published_) status = FollowStatusOf(*published_, process_.WallMillis());
    }
    if (status) follow_.on_status(*status);
  }

  const Options& options_;
  const FollowOptions& follow_;
  const Session& session_;
  const bool has_feed_;  // Otherwise it follows in passes, which only transactional keys allow.
  job::Process& process_ = *options_.work.process;
  job::Cluster& source_ = session_.source->cluster();
  job::GcBarrier barrier_{source_, session_.FollowService(), options_.safe_point_ttl,
                          options_.work.on_note};
  Backoff backoff_{Milliseconds(500), Seconds(2)};
  // The current state. Its checkpoint may be ahead of the one in the file.
  std::optional<State> state_;
  Instant saved_at_ = {};
  std::string_view recorded_phase_;
  bool was_complete_ = state_ && state_->follow && state_->segments.empty();
  bool must_compare_ = false;  // The feed cannot continue from the checkpoint.
  std::optional<Instant> stop_deadline_;
  Verdict verdict_;
  Mutex mutex_;
  std::optional<State> published_ GUARDED_BY(mutex_);
  Status source_error_ GUARDED_BY(mutex_);
};

}  // namespace

Result<FollowReport> Follow(const Options& options, const FollowOptions& follow) {
  RUTILE_ASSIGN_OR_RETURN(const Session session, Session::Open(options, /*follows=*/true));
  RUTILE_ASSIGN_OR_RETURN(const bool is_tikv, session.source->cluster().IsTikv());
  if (!is_tikv || follow.is_cutover_due) {
    return Follower(options, follow, session, /*has_feed=*/true).Run();
  }
  RUTILE_ASSIGN_OR_RETURN(const client::FeedHazard hazard, session.FindFeedHazard(options));
  if (hazard && !options.is_raw) {
    options.work.on_note("warning: following in passes that each read all keys, because " +
                         *hazard);
    return Follower(options, follow, session, /*has_feed=*/false).Run();
  }
  options.work.on_note(
      "warning: the source is TiKV, whose feed omits range deletions and imports, so the cutover "
      "reads all keys; `rutile migrate` does that before the writers stop");
  FollowOptions exact = follow;
  exact.cutover.max_read_bytes = UINT64_MAX;
  return Follower(options, exact, session, /*has_feed=*/true).Run();
}

}  // namespace rutile::copy
