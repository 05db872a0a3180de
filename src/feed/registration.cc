#include "feed/registration.h"

#include <fmt/core.h>

#include "codec/memcomparable.h"
#include "feed/errors.h"
#include "feed/replica_view.h"

namespace rutile::feed {

void Registration::Start(std::shared_ptr<const engine::Snapshot> snapshot) {
  scan_ = std::make_unique<IncrementalScan>(context_, request_, std::move(snapshot));
  state_ = State::kScanning;
  ++context_.totals.scans;
  outbox_.MarkRunnable();
}

void Registration::ContinueScan(IncrementalScan::Budget& budget) {
  if (!scan_->is_done()) {
    Result<std::vector<Row>> page = scan_->ReadPage(budget);
    if (std::optional<EndReason> reason = CheckScannedPage()) return End(*std::move(reason));
    if (!page.ok()) return End(ReadFailed(request_.id.region, page.status()));
    for (Row& row : page.value()) QueueRow(std::move(row));
  }
  if (scan_->is_done()) FinishScan();
}

std::optional<EndReason> Registration::CheckScannedPage() const {
  if (request_.mode == Mode::kRawLive) return std::nullopt;
  const Feeds::Deps& deps = context_.deps;
  const RegionId region = request_.id.region;
  const Result<mvcc::Timestamp> safe_point = LatestSafePoint(deps.engine, region);
  // After a split or a merge, this region's safe point no longer covers all of the keys.
  if (auto failure = TapFailure(deps.taps.StateOf(region), deps.store, region)) return failure;
  if (!safe_point.ok()) return ReadFailed(region, safe_point.status());
  if (safe_point.value() > position()) return BelowSafePoint(position(), safe_point.value());
  return std::nullopt;
}

void Registration::FinishScan() {
  scan_.reset();
  state_ = State::kInitialized;
  outbox_.Push(Initialized{request_.id});
  outbox_.Release(std::exchange(held_bytes_, 0));
  for (Event& event : std::exchange(held_, {})) outbox_.Push(std::move(event));
  Resolve(resolved_ts_, context_.Now());
}

void Registration::Offer(const Row& row) {
  if (holds_changes()) {
    Rows rows{.id = request_.id, .rows = {row}};
    if (!request_.wants_old_values) rows.rows.front().old_value.reset();
    return QueueChange(std::move(rows));
  }
  if (request_.mode == Mode::kRawLive) return QueueRow(row);
  // A lock from before the registration can commit below the checkpoint.
  if (row.commit_ts <= request_.checkpoint || (row.source & request_.excluded_sources) != 0) return;
  if (row.commit_ts > sent_ts_) return QueueRow(row);
  ++context_.totals.late_rows;
  std::string reason = fmt::format(
      "a transaction committed at {}, below the resolved timestamp {}; its client must get the "
      "commit timestamp after the prewrite. The feed lacks that transaction, so copy the current "
      "state again",
      row.commit_ts.value(), sent_ts_.value());
  RUTILE_LOG(context_.deps.logger, kWarn, "a change feed has missed a late commit",
             {"region", ToString(request_.id.region)}, {"reason", reason});
  End(Refused{.reason = Refused::Reason::kLateCommit, .message = std::move(reason)});
}

void Registration::QueueRow(Row row) {
  if ((row.source & request_.excluded_sources) != 0) return;
  if (!request_.wants_old_values) row.old_value.reset();
  outbox_.PushRow(request_.id, std::move(row));
}

void Registration::OfferBulkChanges(const std::vector<kv::BulkChange>& changes) {
  if (!request_.wants_bulk_changes) return;
  const mvcc::Timestamp seen = std::max(last_bulk_ts_, request_.checkpoint);
  for (const kv::BulkChange& change : changes) {
    const bool is_relevant =
        request_.mode == Mode::kTransactional ? change.is_transactional : change.is_raw;
    if (change.last_ts <= seen || !is_relevant) continue;
    last_bulk_ts_ = std::max(last_bulk_ts_, change.last_ts);
    std::optional<KeyRange> range = ClientRange(change.range);
    if (!range) continue;
    // An import that continues began at a timestamp that may have been resolved since.
    const auto first_ts = std::max(change.first_ts, mvcc::Timestamp(position().value() + 1));
    outbox_.Push(Bulk{.id = request_.id,
                      .kind = change.kind,
                      .range = *std::move(range),
                      .first_ts = first_ts,
                      .last_ts = std::max(first_ts, change.last_ts)});
  }
}

void Registration::OfferLiveBulkChange(kv::BulkChange::Kind kind, const KeyRange& range) {
  std::optional<KeyRange> keys = ClientRange(range);
  if (!keys || !request_.wants_bulk_changes) return;
  QueueChange(Bulk{.id = request_.id, .kind = kind, .range = *std::move(keys)});
}

void Registration::OnCommitsDestroyed() {
  if (!is_started() || !request_.wants_bulk_changes || request_.mode != Mode::kTransactional)
    return;
  End(Busy("a range deletion has overtaken the change feed"));
}

std::optional<KeyRange> Registration::ClientRange(const KeyRange& range) const {
  KeyRange part = range.Intersect(request_.range);
  if (part.empty()) return std::nullopt;
  if (request_.mode != Mode::kTransactional && !context_.deps.are_raw_keys_encoded) return part;
  KeyRange keys{.lower = codec::MemcomparableLowerBound(part.lower),
                .upper = codec::MemcomparableLowerBound(part.upper)};
  if (keys.empty() || keys.upper.empty() != part.upper.empty()) return std::nullopt;
  return keys;
}

void Registration::QueueChange(Event event) {
  if (!holds_changes()) return outbox_.Push(std::move(event));
  const std::size_t bytes = MemoryOf(event);
  held_bytes_ += bytes;
  outbox_.Reserve(bytes);
  held_.push_back(std::move(event));
}

void Registration::Resolve(mvcc::Timestamp ts, Instant now) {
  resolved_ts_ = ts;
  if (state_ != State::kInitialized || ts == mvcc::Timestamp() || ts < position()) return;
  // A timestamp that a lock holds back is repeated, which shows that the feed is alive.
  if (ts == sent_ts_ && now - sent_at_ < context_.options.idle_interval / 2) return;
  sent_ts_ = ts;
  sent_at_ = now;
  outbox_.PushResolved(request_.id, ts);
}

void Registration::End(EndReason reason) {
  if (has_ended()) return;
  Cancel();
  outbox_.Push(Ended{.id = request_.id, .reason = std::move(reason)});
}

void Registration::Cancel() {
  if (std::exchange(state_, State::kEnded) == State::kEnded) return;
  scan_.reset();
  held_ = {};
  outbox_.Release(std::exchange(held_bytes_, 0));
}

}  // namespace rutile::feed
