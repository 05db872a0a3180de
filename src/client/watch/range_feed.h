#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/status.h"
#include "base/time.h"
#include "client/txn/txn_core.h"
#include "client/watch.h"
#include "client/watch/change_buffer.h"
#include "client/watch/feed_connection.h"
#include "client/watch/new_watch.h"
#include "client/watch/region_locator.h"
#include "client/watch/span_table.h"
#include "client/watch/txn_matcher.h"
#include "client/watch/watch_keys.h"

namespace rutile::client {

// Keeps every part of a key range registered with a change feed, over one stream per store. When a
// registration ends, it registers that span again from its resolved timestamp. So its changes are
// unordered, and those above the frontier may be repeated.
//
// The initial state of raw keys is read from one region at a time, so that it comes in key order
// and one key says where to continue.
//
// It is used on the executor.
class RangeFeed : public std::enable_shared_from_this<RangeFeed> {
 public:
  struct Listener {
    // It must not call the feed.
    std::function<void(Change change, bool is_initial)> on_change = {};
    // Runs after the state of the feed has changed. It may call or destroy the feed.
    std::function<void()> on_update = {};
  };
  // Says why the feed has stopped.
  struct Failure {
    Status status = {};
    bool lacks_raw_history = false;
    bool precedes_cluster = false;  // No key of the cluster has a past below `earliest_ts`.
    std::uint64_t earliest_ts = 0;  // The lowest `since` that the store accepts, or zero.
  };

  // If `options.since` is zero, it follows raw keys live, without timestamps.
  RangeFeed(const WatchOptions& options, const WatchKeys& keys, std::shared_ptr<TxnCore> core,
            OpenStream open_stream, Listener listener);

  void Start() { RegisterAt(core_->Now()); }
  // Keeps all spans at or below `ceiling`, by rewinding them if necessary. A span that has reached
  // it has no registration until it is raised.
  void SetCeiling(std::uint64_t ceiling);
  // While it is paused, flow control slows the stores down.
  void SetPaused(bool is_paused);
  // Asks Rutile's stores for frequent resolved timestamps for a moment.
  void Expedite();
  // Returns up to `limit` ranges whose resolved timestamp has not advanced for `duration`, and
  // restarts their wait. On TiKV they are whole regions. Rutile's stores sweep those themselves.
  std::vector<KeyRange> TakeStalled(Duration duration, std::size_t limit);
  // Returns the transfer time of all streams since the last call.
  Duration TakeTransferTime() { return std::exchange(transfer_time_, {}); }

  // All changes up to this timestamp have been reported.
  std::uint64_t frontier() const { return spans_.frontier(); }
  // Returns whether the stores have accepted all spans; see Span::is_confirmed.
  bool IsConfirmed() const;
  // Returns whether a store that is not Rutile has accepted a span.
  bool is_from_tikv() const { return is_from_tikv_; }
  const std::optional<Failure>& failure() const { return failure_; }

 private:
  struct Stream {
    std::unique_ptr<FeedConnection> connection = {};
    std::size_t registrations = 0;
    // Maps regions to initialized registrations, because a resolved timestamp names only regions.
    std::map<std::uint64_t, std::uint64_t> request_ids = {};
    bool is_rutile = false;
    bool is_legacy = false;    // It uses EventFeed, because EventFeedV2 is missing.
    Instant expedite_at = {};  // The last request is in effect until then.
  };
  struct Registration {
    Span& span;
    Stream& stream;
    RegionLocator::Target target = {};
    std::uint64_t checkpoint = 0;
    bool reads_initial = false;
    bool is_initialized = false;
    TxnMatcher matcher = {};
  };

  // --- Registering.

  void RegisterAt(Instant when);
  void RegisterIdleSpans();
  void Locate(const std::string& key);
  // Returns the span that a registration of `idle` in the region should cover, or null if the route
  // is stale.
  Span* Claim(Span& idle, const Route& route);
  void Register(Span& span, const RegionLocator::Target& target);
  Stream& StreamTo(const std::string& address);
  cdcpb::ChangeDataRequest NewRequest(std::uint64_t request_id, const Route& route) const;
  void Deregister(Span& span);
  // Forgets the span's registration.
  void Release(Span& span);
  // Schedules another registration, or fails the feed if there is no hope.
  void Retry(Span& span, const Status& why, Duration min_delay = {});

  // --- Receiving.

  void Read(const std::string& address);
  void OnHello(Stream& stream, const FeedHello& hello);
  void OnStreamEnd(const std::string& address, const Status& status);
  void OnEvent(cdcpb::Event& event);
  void OnBulkChange(const Registration& registration, const FeedBulkChange& bulk);
  void OnError(Registration& registration, const cdcpb::Error& error);
  // Returns false if the registration has ended.
  bool OnRow(Registration& registration, cdcpb::Event::Row row);
  void OnCommitted(Registration& registration, cdcpb::Event::Row row);
  void OnInitialized(Registration& registration);
  void OnResolved(Span& span, std::uint64_t ts);

  bool is_live() const { return options_.since == 0; }
  void Fail(Status status);

  const WatchOptions options_;
  const WatchKeys keys_;
  const std::shared_ptr<TxnCore> core_;
  const OpenStream open_stream_;
  const Listener listener_;
  const std::shared_ptr<RegionLocator> locator_;
  SpanTable spans_;
  std::map<std::string, Stream> streams_;                // The key is the store's address.
  std::map<std::uint64_t, Registration> registrations_;  // The key is the request ID.
  std::uint64_t last_request_id_ = 0;
  // The initial state has been reported below this key. It is nullopt if no more of it is needed.
  std::optional<std::string> initial_from_;
  std::uint64_t ceiling_ = kNoCeiling;
  std::size_t unmatched_bytes_ = 0;       // The memory of all matchers.
  Instant register_at_ = Instant::max();  // When RegisterIdleSpans() runs next.
  Duration transfer_time_ = {};
  bool is_locating_ = false;
  bool is_paused_ = false;
  bool is_established_ = false;  // All spans have been confirmed at some time.
  bool is_from_tikv_ = false;
  bool uses_legacy_call_ = false;
  std::optional<Failure> failure_;
};

}  // namespace rutile::client
