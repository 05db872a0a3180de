#include "sim/workloads/feed_consumer.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>
#include <variant>
#include <vector>

#include "base/diagnostics/probe.h"
#include "client/raw_client.h"
#include "client/txn/txn_core.h"
#include "client/txn/txn_reads.h"
#include "client/watch/new_watch.h"
#include "sim/checkers/feed_protocol_checker.h"
#include "sim/cluster/random_delay.h"
#include "sim/workloads/transaction_records.h"

namespace rutile::sim {
namespace {

constexpr Duration kFeedOneWayDelay = Milliseconds(1);
constexpr Duration kMaxConsumerStall = Seconds(10);
// A GC barrier with this TTL outlasts every fault.
constexpr Duration kReliableGcTtl = Seconds(600);
// This holds the largest simulated transaction, but not the changes of a long pause.
constexpr std::size_t kSmallWatchBufferBytes = std::size_t{64} << 10;
// After the faults, a watch has this long to catch up before it gets the default buffer.
constexpr Duration kSmallWatchBufferGrace = Seconds(5);

// Adds the pairs of `range` at `at` to `pairs`, and passes them to `done`.
void ReadSnapshotPages(const std::shared_ptr<client::TxnCore>& core, const KeyRange& range,
                       client::Timestamp at, WatchChecker::Pairs pairs,
                       std::function<void(Result<WatchChecker::Pairs>)> done) {
  constexpr std::size_t kPagePairs = 1000;
  client::ReadPage(
      core, at, {.from = range.lower, .to = range.upper}, kPagePairs,
      std::make_shared<client::PageSize>(core->txn_options().batch_bytes, /*keys_only=*/false),
      [core, range, at, pairs = std::move(pairs),
       done = std::move(done)](const client::TxnResult<client::Page>& result) mutable {
        if (const auto* error = std::get_if<client::TxnError>(&result)) {
          return done(Status(Code::kUnavailable, client::ToString(*error)));
        }
        const auto& page = std::get<client::Page>(result);
        pairs.insert(page.pairs.begin(), page.pairs.end());
        if (!page.next) return done(std::move(pairs));
        ReadSnapshotPages(core, {.lower = *page.next, .upper = range.upper}, at, std::move(pairs),
                          std::move(done));
      });
}

}  // namespace

FeedConsumer::FeedConsumer(World& world, Cluster& cluster, Options options,
                           std::function<void(const std::string&)> report)
    : world_(world),
      options_(std::move(options)),
      report_(std::move(report)),
      random_(world.NewRandom()),
      network_(world, cluster, kFeedOneWayDelay),
      streams_(world, cluster, kFeedOneWayDelay) {}

void FeedConsumer::Start() {
  StartCopy();
  StartWatch();
  ScheduleFault();
}

void FeedConsumer::Relax() {
  phase_ = Phase::kRelaxed;
  RequestTarget();
  // Without disk space, a watch scans its whole backlog again for each half of a buffer that it
  // delivers, so with a small buffer it may fall behind for as long as clients write.
  world_.After(kSmallWatchBufferGrace, [this] {
    if (has_small_buffer_ && watch_ != nullptr && is_behind()) Restart(/*keeps_copy=*/true);
  });
}

void FeedConsumer::Finish() {
  phase_ = Phase::kFinishing;
  RequestTarget();
}

bool FeedConsumer::is_behind() const {
  return phase_ == Phase::kRelaxed ? !HasReachedTarget() : phase_ != Phase::kFinished;
}

void FeedConsumer::RequestTarget() {
  target_.reset();
  const std::shared_ptr<client::TxnCore> core = NewCore();
  core->GetTimestamp(core->NewDeadline(), [this](const Result<client::Timestamp>& now) {
    if (!now.ok()) return RequestTarget();
    target_ = now.value().value();
  });
}

bool FeedConsumer::HasReachedTarget() const {
  return target_ &&
         (options_.keys == Keys::kRawLive || copies_.back().checker.resolved() >= *target_);
}

// --- The watch.

void FeedConsumer::StartCopy() {
  const KeyRange written = options_.keys == Keys::kTransactional
                               ? KeyRange::WithPrefix(kTransactionPrefix)
                               : options_.range;
  if (!copies_.empty() && !copies_.back().complete_at) copies_.pop_back();
  copies_.push_back({.checker = WatchChecker(options_.range, written)});
}

void FeedConsumer::StartWatch() {
  const std::uint64_t since = copies_.back().checker.resolved();
  if (since != 0) ++counts_.resumes;
  // Old values are what proves that no change of a raw key is missing.
  has_old_values_ = options_.keys == Keys::kRawWithHistory || !random_.OneIn(4);
  is_established_ = false;
  client::WatchOptions options{.range = options_.range,
                               .is_raw = options_.keys != Keys::kTransactional,
                               .since = since,
                               .initial = since == 0,
                               .old_values = has_old_values_,
                               .needs_timestamps = options_.keys == Keys::kRawWithHistory,
                               .gc_ttl = options_.gc_ttl};
  has_small_buffer_ = phase_ == Phase::kFaulty && random_.OneIn(2);
  if (has_small_buffer_) options.max_buffer_bytes = kSmallWatchBufferBytes;
  const auto open_stream = [this](const std::string& address, const std::string& method,
                                  const transport::Message& received,
                                  std::unique_ptr<transport::StreamHandler> handler) {
    return streams_.Open(address, method, received, std::move(handler),
                         std::make_unique<FeedProtocolChecker>(report_));
  };
  const auto create_file = [this]() -> Result<client::TemporaryFile> {
    RUTILE_ASSIGN_OR_RETURN(std::unique_ptr<File> file, disk_.Create("spill"));
    RUTILE_RETURN_IF_ERROR(disk_.Remove("spill"));
    return client::TemporaryFile{.file = std::move(file),
                                 .max_bytes = random_.Below(4 * kSmallWatchBufferBytes)};
  };
  watch_ = client::NewWatch(std::move(options), {.cluster = ClientOptions(),
                                                 .connect = network_.Connector([](StoreId) {}),
                                                 .open_stream = open_stream,
                                                 .clock = network_.clock(),
                                                 .random = random_,
                                                 .executor = network_.executor(),
                                                 .create_temporary_file = create_file});
  RequestBatch();
}  // NOLINT(clang-analyzer-cplusplus.NewDeleteLeaks): std::function owns the closure.

void FeedConsumer::RequestBatch() {
  watch_->Next([this, generation = generation_](Result<client::WatchBatch> result) {
    const Duration pause = std::max(paused_until_ - world_.Now(), Duration());
    world_.After(pause, [this, generation, result = std::move(result)] {
      if (generation != generation_) return;
      result.ok() ? OnBatch(result.value()) : OnError(result.status());
    });
  });
}

void FeedConsumer::OnBatch(const client::WatchBatch& batch) {
  is_established_ = true;
  Copy& copy = copies_.back();
  if (!batch.is_initial) counts_.changes += batch.changes.size();
  const bool has_gap = std::ranges::any_of(
      batch.changes, [](const auto& change) { return change.kind == client::Change::Kind::kGap; });
  if (options_.keys == Keys::kRawLive) {
    if (has_gap) return Restart(/*keeps_copy=*/false);
    copy.checker.ApplyUnordered(batch);
  } else {
    if (batch.resolved_ts > copy.checker.resolved()) ++counts_.resolved;
    if (const auto violation = copy.checker.Apply(batch, has_old_values_)) {
      return report_(*violation);
    }
    if (batch.resolved_ts != 0 && !copy.complete_at) copy.complete_at = world_.Now();
    CompareWithSnapshot();
  }
  CompareWithFinalRead();
  RequestBatch();
}

void FeedConsumer::OnError(const Status& status) {
  last_error_ = status;
  const Code code = status.code();
  // GC may pass a consumer whose barrier is missing or has expired, and a young cluster has neither
  // change feeds nor raw history.
  const bool is_protected = is_established_ && options_.gc_ttl >= kReliableGcTtl;
  const bool has_lost_history =
      (code == Code::kOutOfRange && !is_protected) ||
      (code == Code::kFailedPrecondition && options_.keys == Keys::kRawWithHistory);
  RUTILE_SOMETIMES(code == Code::kOutOfRange, "sim: GC passes a change feed consumer");
  if (!has_lost_history && code != Code::kUnavailable && code != Code::kUnimplemented) {
    return report_("the watch failed: " + status.ToString());
  }
  Restart(/*keeps_copy=*/!has_lost_history);
}

void FeedConsumer::Restart(bool keeps_copy) {
  ++generation_;
  watch_ = nullptr;
  if (!keeps_copy || copies_.back().checker.resolved() == 0) StartCopy();
  world_.After(RandomDelay(random_, Seconds(1)), [this] { StartWatch(); });
}

void FeedConsumer::ScheduleFault() {
  world_.After(RandomDelay(random_, options_.fault_interval), [this] {
    if (phase_ != Phase::kFaulty) return;
    switch (random_.Below(4)) {
      case 0: streams_.ResetOne(); break;
      case 1: streams_.StallOne(RandomDelay(random_, kMaxConsumerStall)); break;
      case 2: paused_until_ = world_.Now() + RandomDelay(random_, kMaxConsumerStall / 2); break;
      default:
        if (watch_ != nullptr) Restart(/*keeps_copy=*/true);
    }
    ScheduleFault();
  });
}

// --- Comparisons with reads.

// Reads are rare, because they resolve locks and raise the max_ts, which could hide a bug.
void FeedConsumer::CompareWithSnapshot() {
  const WatchChecker& checker = copies_.back().checker;
  const std::uint64_t at = checker.resolved();
  if (options_.keys != Keys::kTransactional || at == 0 || world_.Now() < next_read_) return;
  next_read_ = world_.Now() + RandomDelay(random_, Seconds(4));
  Read(checker.written(), at, [this, at, copy = checker.WrittenPairs()](const Result<Pairs>& read) {
    if (!read.ok()) return;
    ++counts_.reads;
    if (const auto difference = FindDifference(copy, read.value())) {
      report_(fmt::format("at the resolved timestamp {}, {}", at, *difference));
    }
  });
}

// The read comes last, because it would resolve the locks that the watch has to resolve itself.
void FeedConsumer::CompareWithFinalRead() {
  if (phase_ != Phase::kFinishing || !HasReachedTarget()) return;
  phase_ = Phase::kReading;
  Read(options_.range, *target_, [this, generation = generation_](const Result<Pairs>& read) {
    phase_ = Phase::kFinishing;
    if (!read.ok()) last_error_ = read.status();
    if (!read.ok() || generation != generation_) return;
    if (const auto difference = copies_.back().checker.CompareWithRead(read.value())) {
      // Without timestamps, only the time limit tells a missing change from a late one.
      last_error_ = Status(Code::kCorruption, *difference);
      if (options_.keys == Keys::kRawLive) return;
      report_("at the end, " + *difference);
    }
    ++counts_.reads;
    ++generation_;
    watch_ = nullptr;
    phase_ = Phase::kFinished;
  });
}

void FeedConsumer::Read(const KeyRange& range, std::uint64_t at,
                        std::function<void(Result<Pairs>)> done) {
  if (options_.keys == Keys::kTransactional) {
    return ReadSnapshotPages(NewCore(), range, client::Timestamp(at), {}, std::move(done));
  }
  const client::TxnClientOptions like = ClientOptions();
  client::RawClient raw({.endpoints = like.endpoints, .timeout = like.timeout},
                        network_.Connector([](StoreId) {}), network_.clock(), network_.executor());
  raw.Scan(range.lower, range.upper, {.limit = client::ScanOptions::kNoLimit},
           [done = std::move(done)](const Result<std::vector<client::RawClient::Pair>>& read) {
             if (!read.ok()) return done(read.status());
             done(Pairs(read.value().begin(), read.value().end()));
           });
}

std::string FeedConsumer::DescribeProgress() const {
  return fmt::format("its copy is at {}, and its last error was: {}",
                     copies_.back().checker.resolved(), last_error_.ToString());
}

std::shared_ptr<client::TxnCore> FeedConsumer::NewCore() {
  return std::make_shared<client::TxnCore>(ClientOptions(), network_.Connector([](StoreId) {}),
                                           network_.clock(), random_, network_.executor());
}

client::TxnClientOptions FeedConsumer::ClientOptions() const {
  return {
      .endpoints = network_.Endpoints(0), .timeout = Seconds(15), .attempt_timeout = Seconds(3)};
}

}  // namespace rutile::sim
