#include "client/watch/new_watch.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "base/diagnostics/probe.h"
#include "client/gc/gc_barrier.h"
#include "client/txn/txn_core.h"
#include "client/watch/batch_queue.h"
#include "client/watch/change_buffer.h"
#include "client/watch/feed_hazard.h"
#include "client/watch/lock_sweeper.h"
#include "client/watch/range_feed.h"
#include "client/watch/snapshot_reader.h"
#include "client/watch/watch_keys.h"

namespace rutile::client {
namespace {

constexpr Duration kWatchTick = Milliseconds(500);
constexpr Duration kEmptyBatchInterval = Seconds(1);
constexpr Duration kMaxBarrierInterval = Seconds(10);
// Idle regions are resolved once a second, so a longer silence suggests a lock.
constexpr Duration kStalledAfter = Seconds(2);
constexpr std::size_t kMaxSweptSpans = 256;
// A change that has waited for this long is held back by something that expediting cannot fix.
constexpr Duration kExpediteFor = Seconds(1);

// Runs a watch: it chooses the starting timestamp, connects the parts, and decides what the next
// batch is. Apart from the constructor, it is used on the executor.
class Watcher : public std::enable_shared_from_this<Watcher> {
 public:
  using Done = std::function<void(Result<WatchBatch>)>;

  Watcher(WatchOptions options, WatchEnvironment environment)
      : options_(std::move(options)),
        keys_(options_, environment.cluster),
        open_stream_(std::move(environment.open_stream)),
        random_(environment.random),
        core_(std::make_shared<TxnCore>(environment.cluster, std::move(environment.connect),
                                        environment.clock, environment.random,
                                        environment.executor)),
        buffer_(options_.max_buffer_bytes, std::move(environment.create_temporary_file)) {
    core_->SetOnDestroyed(std::move(environment.on_closed));
  }

  void Start() {
    if (keys_.range().empty()) {
      return Stop(Status(Code::kInvalidArgument, "the range of the watch contains no keys"));
    }
    core_->GetTimestamp(core_->NewDeadline(), Bind(&Watcher::OnTimestamp));
  }

  void Next(Done done) {
    if (pending_) return done(Status(Code::kInvalidArgument, "another call of Next() is pending"));
    pending_ = std::move(done);
    acknowledged_ts_ = delivered_ts_;
    Update();
  }

  void Close() {
    Stop(Status(Code::kUnavailable, "the watch has been closed"));
    if (barrier_ != nullptr) barrier_->Remove();
  }

 private:
  // Returns a callback that calls `method`, unless the watch has stopped.
  template <class... Arguments>
  std::function<void(Arguments...)> Bind(void (Watcher::*method)(Arguments...)) {
    return [weak = weak_from_this(), method](Arguments... arguments) {
      const auto self = weak.lock();
      if (self == nullptr || !self->error_.ok()) return;
      (self.get()->*method)(std::forward<Arguments>(arguments)...);
    };
  }

  void OnTimestamp(const Result<Timestamp>& now) {
    if (!now.ok()) return Stop(now.status());
    if (options_.since > now.value().value()) {
      return Stop(Status(Code::kInvalidArgument,
                         "cannot watch from timestamp " + std::to_string(options_.since) +
                             ", which is in the future; the cluster is at " +
                             ToString(now.value())));
    }
    since_ = options_.since != 0 ? options_.since : now.value().value();
    acknowledged_ts_ = delivered_ts_ = since_;
    FindFeedHazard(core_, options_, keys_.range(), Bind(&Watcher::OnHazard));
  }

  void OnHazard(const Result<FeedHazard>& hazard) {
    if (!hazard.ok()) return Stop(hazard.status());
    if (const FeedHazard& why = hazard.value())
      return Stop(Status(Code::kFailedPrecondition, Reason::kUnsupportedByTikv, *why));
    barrier_ = std::make_shared<GcBarrier>(core_, "watch-" + std::to_string(random_.Next()),
                                           options_.gc_ttl);
    HoldBarrier(core_->NewDeadline());
  }

  void HoldBarrier(Instant deadline) {
    const Duration ttl = options_.gc_ttl > Duration() ? options_.gc_ttl : Duration::max();
    barrier_due_ = core_->Now() + std::min(ttl / 4, kMaxBarrierInterval);
    barrier_->Hold(acknowledged_ts_, deadline, Bind(&Watcher::OnSafePoint));
  }

  // TiKV would silently serve what GC has left, so the client has to check.
  void OnSafePoint(const Result<std::uint64_t>& safe_point) {
    if (!safe_point.ok()) {
      if (feed_ == nullptr || IsOtherCluster(safe_point.status())) Stop(safe_point.status());
      return;
    }
    const std::uint64_t needed =
        feed_ == nullptr || reader_ != nullptr ? since_ : feed_->frontier();
    if (safe_point.value() > needed) {
      return Stop(Status(Code::kOutOfRange, Reason::kBelowSafePoint,
                         "cannot watch from timestamp " + std::to_string(needed) +
                             ", because GC has advanced to " + std::to_string(safe_point.value()) +
                             "; start again with the initial state"));
    }
    if (feed_ != nullptr) return;
    if (!options_.is_raw) sweeper_ = std::make_shared<LockSweeper>(core_);
    if (!options_.is_raw && wants_initial()) {
      reader_ = std::make_shared<SnapshotReader>(core_, keys_.range(), since_, options_.max_outage);
    }
    StartFeed();
    Tick();
  }

  void StartFeed() {
    WatchOptions options = options_;
    options.since = acknowledged_ts_ = delivered_ts_ = since_;
    options.initial = wants_initial();
    queue_ = {};
    buffer_.Clear();
    feed_ = std::make_shared<RangeFeed>(
        options, keys_, core_, open_stream_,
        RangeFeed::Listener{
            .on_change = [this](Change change,
                                bool is_initial) { Add(std::move(change), is_initial); },
            .on_update = Bind(&Watcher::Update)});
    feed_->Start();
  }

  void Tick() {
    core_->executor().PostAfter(kWatchTick, Bind(&Watcher::Tick));
    if (barrier_ != nullptr && !barrier_->is_busy() && core_->Now() >= barrier_due_) {
      HoldBarrier(core_->Now() + core_->txn_options().attempt_timeout);
    }
    if (sweeper_ != nullptr && !sweeper_->is_busy()) {
      sweeper_->Sweep(feed_->TakeStalled(kStalledAfter, kMaxSweptSpans));
    }
    Update();
  }

  void Add(Change change, bool is_initial) {
    // A live watch starts with its first batch. Earlier changes could be followed by a silent gap.
    if (is_live() && !has_announced_start_ && !wants_initial()) return;
    if (is_initial || is_live()) return queue_.Add(std::move(change), is_initial);
    // Range deletions and imports also change what the snapshot reads.
    if (reader_ != nullptr && change.last_ts != 0 && !change.precedes_deletion) {
      queue_.Add({.kind = Change::Kind::kGap,
                  .precedes_deletion = change.kind == Change::Kind::kDeleteRange,
                  .key = change.key,
                  .end_key = change.end_key,
                  .last_ts = change.last_ts},
                 /*is_initial=*/true);
    }
    buffer_.Add(std::move(change));
    has_new_changes_ = true;
  }

  void OnPage(Result<std::vector<Change>> page) {
    if (!page.ok()) return Stop(page.status());
    for (Change& pair : page.value()) queue_.Add(std::move(pair), /*is_initial=*/true);
    if (reader_->is_complete()) reader_ = nullptr;
    Update();
  }

  // Reacts to any change of state.
  void Update() {
    if (!error_.ok()) return Deliver(error_);
    if (feed_ == nullptr) return;
    if (feed_->failure()) return OnFeedFailure(*feed_->failure());
    if (Status s = buffer_.Prepare(feed_->frontier()); !s.ok()) return Stop(std::move(s));
    feed_->SetCeiling(buffer_.ceiling());
    if (!is_established_) is_established_ = feed_->IsConfirmed();
    std::optional<WatchBatch> batch = pending_ ? TakeBatch() : std::nullopt;
    feed_->SetCeiling(buffer_.ceiling());
    ApplyBackpressure();
    const Instant now = core_->Now();
    if (std::exchange(has_new_changes_, false)) expedite_until_ = now + kExpediteFor;
    if (now < expedite_until_ && buffer_.HasChangesAbove(feed_->frontier())) feed_->Expedite();
    if (!batch) return;
    for (Change& change : batch->changes) keys_.Decode(&change);
    delivered_ts_ = std::max(delivered_ts_, batch->resolved_ts);
    batch->transfer_time = std::min(feed_->TakeTransferTime(), now - last_batch_at_.value_or(now));
    last_batch_at_ = now;
    Deliver(*std::move(batch));
  }

  std::optional<WatchBatch> TakeBatch() {
    // This comes first, because a store confirms a raw registration only after its initial state.
    if (!queue_.empty()) return queue_.Take();
    if (!is_established_ || reader_ != nullptr) return std::nullopt;
    if (!has_announced_start_) {
      if (!feed_->IsConfirmed()) return std::nullopt;
      // TiKV stamps raw writes from a cache of older timestamps, so until it has resolved the
      // start, a new write can still fall before it.
      if (options_.is_raw && feed_->is_from_tikv() && feed_->frontier() <= since_)
        return std::nullopt;
      has_announced_start_ = true;
      return WatchBatch{.resolved_ts = since_};
    }
    const Duration silence = core_->Now() - *last_batch_at_;
    if (is_live()) {
      if (silence < kEmptyBatchInterval || !feed_->IsConfirmed()) return std::nullopt;
      return WatchBatch();
    }
    const std::uint64_t frontier = feed_->frontier();
    const Duration interval = kEmptyBatchInterval / (frontier > delivered_ts_ ? 2 : 1);
    if (!buffer_.HasChangesUpTo(frontier) && silence < interval) return std::nullopt;
    return buffer_.Take(frontier, kWatchBatchBytes);
  }

  // Unlike the buffer, the queue can always be emptied by the consumer, so it is safe to wait.
  void ApplyBackpressure() {
    if (reader_ != nullptr) {
      if (is_established_ && queue_.empty() && !reader_->is_busy()) {
        reader_->Read(Bind(&Watcher::OnPage));
      }
      return;
    }
    const bool is_scanning = wants_initial() && !is_established_;
    const std::size_t limit = is_scanning ? std::min(kWatchBatchBytes, options_.max_buffer_bytes)
                                          : options_.max_buffer_bytes;
    feed_->SetPaused(queue_.bytes() > limit);
  }

  // A raw watch that starts now can still start later or without timestamps, until it has delivered
  // something. So can a watch from a time before the cluster existed.
  void OnFeedFailure(RangeFeed::Failure failure) {
    const bool can_restart = failure.lacks_raw_history && options_.since == 0 && !last_batch_at_;
    const bool is_early = failure.precedes_cluster && options_.is_since_a_time && !last_batch_at_;
    if ((can_restart || is_early) && failure.earliest_ts > since_) {
      since_ = failure.earliest_ts;
    } else if (can_restart && !options_.needs_timestamps && !is_live()) {
      RUTILE_SOMETIMES(true, "client: a raw watch runs without history");
      since_ = 0;
      std::exchange(barrier_, nullptr)->Remove();
    } else {
      return Stop(std::move(failure.status));
    }
    is_established_ = false;
    StartFeed();
  }

  void Stop(Status why) {
    if (error_.ok()) error_ = std::move(why);
    feed_ = nullptr;
    reader_ = nullptr;
    sweeper_ = nullptr;
    buffer_.Clear();
    queue_ = {};
    Deliver(error_);
  }

  void Deliver(Result<WatchBatch> result) {
    if (pending_) std::exchange(pending_, nullptr)(std::move(result));
  }

  bool is_live() const { return since_ == 0; }
  bool wants_initial() const { return options_.initial && !options_.bulk_only; }

  const WatchOptions options_;
  const WatchKeys keys_;
  const OpenStream open_stream_;
  Random& random_;
  const std::shared_ptr<TxnCore> core_;

  std::shared_ptr<GcBarrier> barrier_;
  std::shared_ptr<RangeFeed> feed_;
  std::shared_ptr<SnapshotReader> reader_;  // It is null if no more of the snapshot is needed.
  std::shared_ptr<LockSweeper> sweeper_;
  BatchQueue queue_;
  ChangeBuffer buffer_;

  std::uint64_t since_ = 0;            // Where the feed starts. It is zero for a live watch.
  std::uint64_t delivered_ts_ = 0;     // The resolved timestamp of the last batch.
  std::uint64_t acknowledged_ts_ = 0;  // That of the last batch which the consumer is done with.
  std::optional<Instant> last_batch_at_;
  Instant barrier_due_ = {};
  Instant expedite_until_ = {};
  bool has_new_changes_ = false;
  bool is_established_ = false;
  bool has_announced_start_ = false;  // The empty batch at `since_` has been delivered.
  Done pending_;
  Status error_;
};

// Passes the application's calls to the executor.
class WatchHandle final : public Watch {
 public:
  WatchHandle(std::shared_ptr<Watcher> watcher, Executor& executor)
      : watcher_(std::move(watcher)), executor_(executor) {
    executor_.Post([watcher = watcher_] { watcher->Start(); });
  }
  ~WatchHandle() override {
    executor_.Post([watcher = std::move(watcher_)] { watcher->Close(); });
  }

  void Next(std::function<void(Result<WatchBatch>)> done) override {
    executor_.Post(
        [watcher = watcher_, done = std::move(done)]() mutable { watcher->Next(std::move(done)); });
  }

 private:
  std::shared_ptr<Watcher> watcher_;
  Executor& executor_;
};

}  // namespace

std::unique_ptr<Watch> NewWatch(WatchOptions options, WatchEnvironment environment) {
  Executor& executor = environment.executor;
  return std::make_unique<WatchHandle>(
      std::make_shared<Watcher>(std::move(options), std::move(environment)), executor);
}

}  // namespace rutile::client
