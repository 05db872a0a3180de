#include "transfer/copy/follow/follow.h"

#include <fmt/core.h>

#include <algorithm>
#include <memory>
#include <optional>
#include <thread>
#include <utility>
#include <vector>

#include "base/mutex.h"
#include "client/client.h"
#include "client/routing/placement_client.h"
#include "env/posix/posix_clock.h"
#include "transfer/copy/follow/blocking_watch.h"
#include "transfer/copy/follow/periodic_thread.h"
#include "transfer/copy/follow/replicator.h"
#include "transfer/copy/follow/source_keeper.h"
#include "transfer/copy/session.h"
#include "transfer/copy/txn_side.h"

namespace rutile::copy {
namespace {

// Each write costs a sync of the state file, so changes are collected for this long.
constexpr Duration kWriteInterval = Milliseconds(100);
constexpr Duration kStatusInterval = Seconds(1);
constexpr Duration kFollowRetryDelay = Seconds(1);

bool IsOutage(const Status& status) {
  const Code code = status.code();
  return code == Code::kUnavailable || code == Code::kDeadlineExceeded || code == Code::kIoError ||
         code == Code::kResourceExhausted;
}

std::uint64_t LocalUnixMillis() { return posix::PosixClock().WallMillis(); }

// Returns a client whose watches are in the source's keyspace.
Result<std::unique_ptr<client::Client>> OpenWatchClient(const SideOptions& options,
                                                        const ClusterSide& source) {
  client::ClientOptions client = options.client;
  client.raw.api = client.txn.api = source.cluster().api();
  client.raw.keyspace = client.txn.keyspace = source.keyspace();
  return client::Client::Open(std::move(client));
}

Result<std::optional<client::WatchBatch>> ReadFeed(BlockingWatch& watch) {
  Result<std::optional<client::WatchBatch>> batch = watch.Next(kWriteInterval);
  if (batch.ok()) return batch;
  return batch.status().WithContext("the source's change feed");
}

// Runs a copy that follows, as a series of attempts. Each one starts from the last state, as a new
// process would, so an outage and a kill are recovered from in the same way.
//
// Run() uses the calling thread. Another thread reports the status.
class Follower final : private Replicator::Host {
 public:
  Follower(const Options& options, const FollowOptions& follow, const Session& session,
           client::Client& watch_client, std::optional<State> earlier)
      : options_(options),
        follow_(follow),
        session_(session),
        watch_client_(watch_client),
        keeper_(session.source->cluster(), "follow-" + session.name, options.safe_point_ttl,
                options.on_note),
        state_(std::move(earlier)) {}

  Result<FollowReport> Run() {
    if (!options_.is_raw) static_cast<TxnSide&>(*session_.destination).WriteAsReplica();
    const std::jthread reporter = StartPeriodicThread(kStatusInterval, [this] { ReportStatus(); });
    Status status = Attempt();
    while (!status.ok() && PrepareRetry(&status)) status = Attempt();
    if (!state_ || !state_->follow || status.code() == Code::kOutOfRange) keeper_.Release();
    const bool is_following = state_ && state_->follow && state_->segments.empty();
    if (!stop_deadline_ || !is_following || !(status.ok() || IsOutage(status))) return status;
    State stopped = *state_;
    stopped.follow->is_stopped = true;
    RUTILE_RETURN_IF_ERROR(Save(std::move(stopped)));
    if (status.ok()) keeper_.Release();  // After an outage, it expires by itself.
    return FollowReport{.status = FollowStatusOf(*state_, LocalUnixMillis()),
                        .caught_up = status,
                        .state_path = session_.state_path};
  }

 private:
  Duration timeout() const { return options_.source.client.txn.timeout; }

  // Returns whether the copy has been asked to stop. The first such call starts the bounded wait.
  bool IsStopping() {
    if (!stop_deadline_ && follow_.should_stop()) stop_deadline_ = keeper_.Now() + timeout();
    return stop_deadline_.has_value();
  }

  // Returns whether to make another attempt after `*error`, which it may explain further.
  bool PrepareRetry(Status* error) {
    const std::string message(error->message());
    if (error->code() == Code::kOutOfRange) {
      if (options_.overwrites && !must_compare_ && !IsStopping()) {
        options_.on_note("warning: " + message + "; comparing all keys again");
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
    if (!IsOutage(*error)) return false;
    if (IsStopping() && keeper_.Now() >= *stop_deadline_) return false;
    // Before the first state, an error is more likely a mistake in the command than an outage.
    if (!state_ || !state_->follow) return false;
    options_.on_note("warning: " + message + "; retrying");
    std::this_thread::sleep_for(kFollowRetryDelay);
    return true;
  }

  bool WasStopped() const { return state_ && state_->follow && state_->follow->is_stopped; }

  Status Attempt() {
    const bool is_finished_copy = state_ && !state_->follow && state_->segments.empty();
    if (!state_ || state_->timestamp == 0 || is_finished_copy || must_compare_ || WasStopped()) {
      return Start();
    }
    const std::uint64_t checkpoint =
        state_->follow ? state_->follow->position.checkpoint : state_->timestamp;
    RUTILE_RETURN_IF_ERROR(keeper_.Hold(checkpoint));
    options_.on_note(fmt::format("resuming the copy that {} records, at timestamp {}",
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
    std::optional<BlockingWatch> watch = OpenWatch(/*since=*/0);
    RUTILE_ASSIGN_OR_RETURN(const std::uint64_t timestamp, AwaitFirstTimestamp(*watch));
    if (timestamp == 0) {
      keeper_.Release();
      options_.on_note(
          "warning: the source keeps no raw history, so the copy follows live: it has no "
          "timestamps, and compares the keys again after each gap or restart. To avoid that, turn "
          "on the source's setting raw-history and restart the copy");
      RUTILE_RETURN_IF_ERROR(CopyAll(0, /*resumes=*/false));
      return Replicate(*watch);
    }
    // The changes during a long copy would not fit into memory, so they are read afterwards.
    watch.reset();
    RUTILE_RETURN_IF_ERROR(keeper_.Hold(timestamp));
    options_.on_note(fmt::format(
        "copying the range, to follow it from timestamp {}; after an interruption, the service "
        "safe point {} holds back the source's GC for {} s",
        timestamp, keeper_.service(), ToMilliseconds(options_.safe_point_ttl) / 1000));
    RUTILE_RETURN_IF_ERROR(CopyAll(timestamp, /*resumes=*/false));
    return FollowFromCheckpoint();
  }

  BlockingWatch OpenWatch(std::uint64_t since) {
    return BlockingWatch(watch_client_.StartWatch({.range = options_.range,
                                                   .is_raw = options_.is_raw,
                                                   .since = since,
                                                   .gc_ttl = Duration(),
                                                   .max_buffer_bytes = follow_.buffer_bytes,
                                                   .max_outage = timeout()}));
  }

  // Returns a timestamp up to which the source has applied everything, or zero for raw keys without
  // history. A new timestamp would not do, because a raw write or an import with an earlier one may
  // still be under way, and neither the copy nor the feed would see it.
  Result<std::uint64_t> AwaitFirstTimestamp(BlockingWatch& watch) {
    std::optional<std::uint64_t> established_at;
    while (!IsStopping()) {
      RUTILE_ASSIGN_OR_RETURN(const auto batch, ReadFeed(watch));
      if (!batch) continue;
      if (!established_at) {
        RUTILE_ASSIGN_OR_RETURN(established_at, keeper_.GetTimestamp());
      }
      if (batch->resolved_ts == 0 || batch->resolved_ts >= *established_at) {
        return batch->resolved_ts;
      }
    }
    return Interrupted();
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
        .save =
            [this](const State& state) {
              must_compare_ = false;
              return Save(state);
            },
        .on_tick = [this] { return IsStopping() ? Interrupted() : Status(); }};
    RUTILE_ASSIGN_OR_RETURN(State copied, CopyToFollow(options_, session_, earlier, plan));
    // This proves that GC has not affected any read.
    if (timestamp != 0) RUTILE_RETURN_IF_ERROR(keeper_.Hold(timestamp));
    if (timestamp != 0 && options_.is_raw) {
      RUTILE_ASSIGN_OR_RETURN(copied.follow->position.consistent_from, keeper_.GetTimestamp());
    }
    return Save(std::move(copied));
  }

  Status FollowFromCheckpoint() {
    BlockingWatch watch = OpenWatch(state_->follow->position.checkpoint);
    return Replicate(watch);
  }

  // Returns the next batch, and turns the errors that need it into advice or another attempt.
  Result<std::optional<client::WatchBatch>> NextBatch(BlockingWatch& watch) {
    Result<std::optional<client::WatchBatch>> batch = ReadFeed(watch);
    if (batch.ok() || state_->timestamp == 0) return batch;
    const Status& error = batch.status();
    if (error.code() == Code::kResourceExhausted) {
      return Status(Code::kFailedPrecondition,
                    std::string(error.message()) +
                        "; run the command again with a larger --buffer-bytes, or once without "
                        "--follow and with --overwrite to get past that transaction");
    }
    if (options_.is_raw && error.code() == Code::kFailedPrecondition && !client::IsDenial(error)) {
      must_compare_ = true;  // The source has turned its raw history off.
      return Status(Code::kUnavailable, error.message());
    }
    return batch;
  }

  // Applies the changes of `watch` until the copy has caught up after a request to stop.
  Status Replicate(BlockingWatch& watch) {
    Replicator replicator({.is_raw = options_.is_raw, .preserves_ttls = options_.preserves_ttls},
                          state_->follow->position, *session_.source, *session_.destination, *this,
                          keeper_);
    const Position& position = replicator.position();
    std::optional<std::uint64_t> target;  // A timestamp from after the request to stop.
    Instant target_taken_at = {};
    Instant written_at = {};
    while (true) {
      if (IsStopping() && !target) {
        RUTILE_ASSIGN_OR_RETURN(target, keeper_.GetTimestamp());
        target_taken_at = keeper_.Now();
      }
      RUTILE_ASSIGN_OR_RETURN(std::optional<client::WatchBatch> batch, NextBatch(watch));
      // Without timestamps, only a silent feed suggests that nothing is left to apply.
      const bool is_silent = batch && batch->changes.empty() && target &&
                             keeper_.Now() - target_taken_at >= kStatusInterval;
      if (batch) {
        state_->follow->is_stopped = false;
        RUTILE_RETURN_IF_ERROR(replicator.Add(*std::move(batch)));
      }
      if (target || keeper_.Now() - written_at >= kWriteInterval) {
        written_at = keeper_.Now();
        RUTILE_RETURN_IF_ERROR(replicator.Flush());
      }
      state_->follow->position = position;
      Publish();
      if (keeper_.Now() - saved_at_ >= kStatusInterval) RUTILE_RETURN_IF_ERROR(Save(*state_));
      if (!target) continue;
      const std::uint64_t needed = std::max({*target, position.pending, position.consistent_from});
      if (position.checkpoint == 0 ? is_silent : position.checkpoint >= needed) return {};
      if (keeper_.Now() >= *stop_deadline_) return StopTimedOut();
    }
  }

  Status StopTimedOut() const {
    return Status(Code::kDeadlineExceeded,
                  fmt::format("the change feed was not drained within the --timeout of {} ms",
                              ToMilliseconds(timeout())));
  }

  Status SavePosition(const Position& position) override {
    state_->follow->position = position;
    return Save(*state_);
  }

  void ReadSourceAt(std::uint64_t timestamp) override {
    static_cast<TxnSide&>(*session_.source).ReadAt(timestamp);
  }

  Status CopyRange(const KeyRange& range) override {
    options_.on_note(
        fmt::format("comparing the range [{}, {}) again, after {}", client::DisplayKey(range.lower),
                    range.upper.empty() ? "end" : client::DisplayKey(range.upper),
                    state_->timestamp == 0 ? "a gap in the feed, an import or a range deletion"
                                           : "an import or a range deletion"));
    RUTILE_ASSIGN_OR_RETURN(const std::vector<KeyRange> parts,
                            session_.source->DivideAtRegions(range));
    std::vector<Segment> segments;
    segments.reserve(parts.size());
    for (const KeyRange& part : parts) segments.push_back({.range = part, .next = part.lower});
    Passes passes(*session_.source, *session_.destination, std::move(segments));
    return passes.Transfer(
        {.threads = options_.jobs, .bytes_per_second = options_.bytes_per_second}, [this] {
          return IsStopping() && keeper_.Now() >= *stop_deadline_ ? StopTimedOut() : Status();
        });
  }

  Result<std::uint64_t> GetSourceTimestamp() override { return keeper_.GetTimestamp(); }

  Status Save(State state) {
    state_ = std::move(state);
    Publish();
    RUTILE_RETURN_IF_ERROR(session_.file->Save(*state_));
    saved_at_ = keeper_.Now();
    if (state_->follow) keeper_.Advance(state_->follow->position.checkpoint);
    return {};
  }

  // Measures the lag, and passes the state to the thread that reports it.
  void Publish() {
    if (!state_->follow) return;
    FollowState& follow = *state_->follow;
    const std::uint64_t checkpoint = follow.position.checkpoint;
    const std::uint64_t then = client::PhysicalMillis(client::Timestamp(checkpoint));
    follow.lag_ms = checkpoint == 0 ? 0 : std::max(keeper_.WallMillis(), then) - then;
    follow.updated_at_ms = LocalUnixMillis();
    MutexLock lock(mutex_);
    published_ = state_;
  }

  void ReportStatus() {
    std::optional<FollowStatus> status;
    {
      MutexLock lock(mutex_);
      if (published_) status = FollowStatusOf(*published_, LocalUnixMillis());
    }
    if (status) follow_.on_status(*status);
  }

  const Options& options_;
  const FollowOptions& follow_;
  const Session& session_;
  client::Client& watch_client_;
  SourceKeeper keeper_;
  // The current state. Its checkpoint may be ahead of the one in the file.
  std::optional<State> state_;
  Instant saved_at_ = {};
  bool must_compare_ = false;  // The feed cannot continue from the checkpoint.
  std::optional<Instant> stop_deadline_;
  Mutex mutex_;
  std::optional<State> published_ GUARDED_BY(mutex_);
};

}  // namespace

Result<FollowReport> Follow(const Options& options, const FollowOptions& follow) {
  RUTILE_ASSIGN_OR_RETURN(const Session session, Session::Open(options));
  RUTILE_ASSIGN_OR_RETURN(std::optional<State> earlier, session.LoadState());
  RUTILE_ASSIGN_OR_RETURN(const std::unique_ptr<client::Client> watch_client,
                          OpenWatchClient(options.source, *session.source));
  return Follower(options, follow, session, *watch_client, std::move(earlier)).Run();
}

}  // namespace rutile::copy
