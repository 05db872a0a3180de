#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "feed/context.h"
#include "feed/incremental_scan.h"
#include "feed/outbox.h"
#include "kv/changes/history_metadata.h"

namespace rutile::feed {

// One consumer's interest in a key range of a region. It selects what the consumer gets of the
// region's changes, and enforces the order of its events.
//
// The consumer and the source of the changes share it, and each drops it some time after its end.
// From then on it does not use the outbox, which may be gone.
class Registration {
 public:
  enum class State : std::uint8_t { kWaiting, kScanning, kInitialized, kEnded };

  Registration(Context& context, Outbox& outbox, Request request)
      : context_(context), outbox_(outbox), request_(std::move(request)) {}

  const Request& request() const { return request_; }
  State state() const { return state_; }
  bool has_ended() const { return state_ == State::kEnded; }
  // Returns whether it takes changes as they are applied.
  bool is_started() const { return state_ == State::kScanning || state_ == State::kInitialized; }
  // Returns the checkpoint with which the consumer would register again.
  mvcc::Timestamp position() const { return std::max(request_.checkpoint, sent_ts_); }

  // Starts the scan of `snapshot`. All later changes must be offered.
  void Start(std::shared_ptr<const engine::Snapshot> snapshot);
  // Queues the next page of the scan. REQUIRES: the state is kScanning.
  void ContinueScan(IncrementalScan::Budget& budget);

  // Queues the row unless it is filtered out. REQUIRES: its key is in the range.
  void Offer(const Row& row);
  // Queues those of the region's bulk changes that are new to the consumer.
  void OfferBulkChanges(const std::vector<kv::BulkChange>& changes);
  // Queues a bulk change of a live registration. `range` is in stored form.
  void OfferLiveBulkChange(kv::BulkChange::Kind kind, const KeyRange& range);
  // Reports that a range deletion may have destroyed commits that were not offered. A consumer of
  // bulk changes must then register again, and learns of the loss from the deletion in its scan.
  void OnCommitsDestroyed();
  // Reports that all commits up to `ts` are in the snapshot or have been offered.
  void Resolve(mvcc::Timestamp ts, Instant now);

  void End(EndReason reason);
  // Ends it without an event.
  void Cancel();

 private:
  // Returns why a page that has just been read may be incomplete.
  std::optional<EndReason> CheckScannedPage() const;
  void FinishScan();
  void QueueRow(Row row);
  // Returns the part of `range` that is registered, as clients see keys.
  std::optional<KeyRange> ClientRange(const KeyRange& range) const;
  // Changes without timestamps must follow the initial state that they override.
  bool holds_changes() const {
    return request_.mode == Mode::kRawLive && state_ == State::kScanning;
  }
  void QueueChange(Event event);

  Context& context_;
  Outbox& outbox_;
  const Request request_;
  State state_ = State::kWaiting;
  std::unique_ptr<IncrementalScan> scan_;
  std::vector<Event> held_;  // See holds_changes().
  std::size_t held_bytes_ = 0;
  mvcc::Timestamp resolved_ts_;  // The latest that Resolve() has reported.
  mvcc::Timestamp sent_ts_;      // The latest that has been queued, and when.
  Instant sent_at_;
  mvcc::Timestamp last_bulk_ts_;
};

}  // namespace rutile::feed
