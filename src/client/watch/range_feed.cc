#include "client/watch/range_feed.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/diagnostics/probe.h"
#include "client/routing/key_codec.h"
#include "client/watch/feed_messages.h"
#include "codec/memcomparable.h"

namespace rutile::client {
namespace {

// With this version, TiKV batches resolved timestamps and checks the cluster ID.
constexpr char kTicdcVersion[] = "7.5.0";
// A request to expedite lasts for 250 ms.
constexpr Duration kExpediteInterval = Milliseconds(100);
// A node that has just started may not know the cluster version yet.
constexpr Duration kUnimplementedGrace = Seconds(2);
// One or two failures are normal after a split, even if a long scan lies between them.
constexpr std::size_t kMinOutageFailures = 3;
// No cluster has issued a timestamp from before 1971. A lower one, such as 1, asks for all history.
constexpr std::uint64_t kMinIssuedTimestamp = 10'000'000'000'000'000;

}  // namespace

RangeFeed::RangeFeed(const WatchOptions& options, const WatchKeys& keys,
                     std::shared_ptr<TxnCore> core, OpenStream open_stream, Listener listener)
    : options_(options),
      keys_(keys),
      core_(std::move(core)),
      open_stream_(std::move(open_stream)),
      listener_(std::move(listener)),
      locator_(std::make_shared<RegionLocator>(core_, keys.ToBoundary(keys.range().upper))),
      spans_(keys.range(), options.since) {
  if (options.initial && options.is_raw) initial_from_ = keys.range().lower;
  spans_.begin()->second.quiet_since = core_->Now();
}

void RangeFeed::SetCeiling(std::uint64_t ceiling) {
  if (ceiling == ceiling_) return;
  if (ceiling > std::exchange(ceiling_, ceiling)) return RegisterAt(core_->Now());
  for (auto& [lower, span] : spans_) {
    if (span.resolved_ts < ceiling) continue;
    Deregister(span);
    spans_.SetResolved(span, ceiling);
  }
}

void RangeFeed::SetPaused(bool is_paused) {
  if (std::exchange(is_paused_, is_paused) == is_paused || is_paused) return;
  for (const auto& entry : streams_) {
    core_->executor().Post([weak = weak_from_this(), address = entry.first] {
      if (const auto self = weak.lock()) self->Read(address);
    });
  }
}

void RangeFeed::Expedite() {
  const Instant now = core_->Now();
  for (auto& [address, stream] : streams_) {
    if (!stream.is_rutile || stream.request_ids.empty() || now < stream.expedite_at) continue;
    stream.expedite_at = now + kExpediteInterval;
    cdcpb::ChangeDataRequest request;
    request.mutable_extension()->set_expedite(true);
    stream.connection->Send(request);
  }
}

std::vector<KeyRange> RangeFeed::TakeStalled(Duration duration, std::size_t limit) {
  const Instant now = core_->Now();
  std::vector<Span*> stalled;
  for (auto& [lower, span] : spans_) {
    const bool is_waiting = span.is_confirmed && span.resolved_ts < ceiling_;
    if (is_waiting && now - span.quiet_since >= duration) stalled.push_back(&span);
  }
  std::ranges::stable_sort(stalled, {}, &Span::quiet_since);
  stalled.resize(std::min(stalled.size(), limit));
  std::vector<KeyRange> ranges;
  for (Span* span : stalled) {
    span->quiet_since = now;
    ranges.push_back(span->range);
    const auto it = registrations_.find(span->request_id);
    if (it == registrations_.end() || it->second.stream.is_rutile) continue;
    const Route& route = it->second.target.route;
    ranges.back() = {.lower = codec::MemcomparableLowerBound(route.start_key),
                     .upper = codec::MemcomparableLowerBound(route.end_key)};
  }
  return ranges;
}

bool RangeFeed::IsConfirmed() const {
  return std::all_of(spans_.begin(), spans_.end(),
                     [](const auto& entry) { return entry.second.is_confirmed; });
}

void RangeFeed::RegisterAt(Instant when) {
  if (when >= register_at_) return;
  register_at_ = when;
  core_->executor().PostAfter(std::max(when - core_->Now(), Duration()),
                              [weak = weak_from_this(), when] {
                                const auto self = weak.lock();
                                if (self == nullptr || self->register_at_ != when) return;
                                self->register_at_ = Instant::max();
                                self->RegisterIdleSpans();
                                self->listener_.on_update();
                              });
}

void RangeFeed::RegisterIdleSpans() {
  const Instant now = core_->Now();
  for (auto it = spans_.begin(); it != spans_.end() && !failure_; ++it) {
    Span& idle = it->second;
    if (initial_from_ && idle.range.lower > *initial_from_) break;
    if (idle.request_id != 0 || idle.resolved_ts >= ceiling_) continue;
    if (idle.retry_at > now) {
      RegisterAt(idle.retry_at);
      continue;
    }
    const auto target = locator_->Find(keys_.ToRegionKey(idle.range.lower));
    if (!target) {
      Locate(idle.range.lower);
    } else if (Span* span = Claim(idle, target->route)) {
      Register(*span, *target);
      it = spans_.Find(span->range.lower);
    } else {
      locator_->OnStreamLost(*target);
      Retry(idle, Status(Code::kUnavailable, "the route of the region is out of date"));
    }
  }
}

void RangeFeed::Locate(const std::string& key) {
  if (std::exchange(is_locating_, true)) return;
  locator_->Load(keys_.ToRegionKey(key), [weak = weak_from_this(), key](const Status& status) {
    const auto self = weak.lock();
    if (self == nullptr) return;
    self->is_locating_ = false;
    Span& span = self->spans_.Find(key)->second;
    if (!status.ok() && span.request_id == 0) {
      const bool is_final = IsDenial(status) || IsOtherCluster(status);
      self->Retry(span, is_final ? status : Status(Code::kUnavailable, status.message()));
    }
    self->RegisterAt(self->core_->Now());
  });
}

Span* RangeFeed::Claim(Span& idle, const Route& route) {
  KeyRange range = keys_.KeysOf(route);
  if (is_live()) {
    // Live registrations outlast merges, and replacing one would cause a gap.
    range.lower = idle.range.lower;
    auto it = spans_.Find(range.lower);
    while (it != spans_.end() && range.Contains(it->first) && it->second.request_id == 0) ++it;
    if (it != spans_.end() && range.Contains(it->first)) range.upper = it->first;
    return &spans_.Carve(range);
  }
  // A region can have only one registration on a stream, so it replaces those of older regions.
  std::vector<Span*> replaced;
  for (auto it = spans_.Find(range.lower); it != spans_.end(); ++it) {
    if (!range.upper.empty() && it->first >= range.upper) break;
    if (it->second.request_id == 0) continue;
    const Route& other = registrations_.at(it->second.request_id).target.route;
    if (other.version > route.version) return nullptr;
    replaced.push_back(&it->second);
  }
  RUTILE_SOMETIMES(!replaced.empty(),
                   "client: a watch replaces the registration of a merged region");
  for (Span* span : replaced) Deregister(*span);
  if (!replaced.empty()) RegisterAt(core_->Now());  // They may reach beyond the region.
  return &spans_.Carve(range);
}

void RangeFeed::Register(Span& span, const RegionLocator::Target& target) {
  span.request_id = ++last_request_id_;
  Stream& stream = StreamTo(target.address);
  ++stream.registrations;
  const bool reads_initial = initial_from_ && span.range.Contains(*initial_from_);
  registrations_.emplace(span.request_id, Registration{.span = span,
                                                       .stream = stream,
                                                       .target = target,
                                                       .checkpoint = span.resolved_ts,
                                                       .reads_initial = reads_initial});
  cdcpb::ChangeDataRequest request = NewRequest(span.request_id, target.route);
  request.mutable_region_epoch()->set_conf_ver(target.route.conf_version);
  request.mutable_region_epoch()->set_version(target.route.version);
  request.set_checkpoint_ts(span.resolved_ts);
  request.set_start_key(keys_.ToBoundary(span.range.lower));
  request.set_end_key(keys_.ToBoundary(span.range.upper));
  if (options_.is_raw) request.set_kv_api(cdcpb::ChangeDataRequest::RawKV);
  if (options_.old_values) request.set_extra_op(kvrpcpb::ReadOldValue);
  FeedRequest& extension = *request.mutable_extension();
  extension.set_omit_old_values(!options_.old_values);
  extension.set_all_changes(true);
  extension.set_live(is_live());
  extension.set_initial(reads_initial);
  if (reads_initial) extension.set_initial_from(*initial_from_);
  stream.connection->Send(request);
}

RangeFeed::Stream& RangeFeed::StreamTo(const std::string& address) {
  Stream& stream = streams_[address];
  if (stream.connection != nullptr) return stream;
  stream.is_legacy = uses_legacy_call_;
  stream.connection = std::make_unique<FeedConnection>(
      open_stream_, address,
      stream.is_legacy ? "/cdcpb.ChangeData/EventFeed" : "/cdcpb.ChangeData/EventFeedV2",
      core_->executor(), [weak = weak_from_this(), address] {
        if (const auto self = weak.lock()) self->Read(address);
      });
  return stream;
}

cdcpb::ChangeDataRequest RangeFeed::NewRequest(std::uint64_t request_id, const Route& route) const {
  cdcpb::ChangeDataRequest request;
  request.mutable_header()->set_cluster_id(locator_->cluster_id());
  request.mutable_header()->set_ticdc_version(kTicdcVersion);
  request.set_region_id(route.region.value());
  request.set_request_id(request_id);
  return request;
}

void RangeFeed::Deregister(Span& span) {
  if (span.request_id == 0) return;
  const Registration& registration = registrations_.at(span.request_id);
  Stream& stream = registration.stream;
  cdcpb::ChangeDataRequest request = NewRequest(span.request_id, registration.target.route);
  request.mutable_deregister();
  // A TiKV without EventFeedV2 cannot deregister, except by the end of the stream.
  stream.is_legacy && !stream.is_rutile ? stream.connection->Cancel()
                                        : stream.connection->Send(request);
  Release(span);
}

void RangeFeed::Release(Span& span) {
  const auto node = registrations_.extract(std::exchange(span.request_id, 0));
  const Registration& registration = node.mapped();
  Stream& stream = registration.stream;
  --stream.registrations;
  const auto it = stream.request_ids.find(registration.target.route.region.value());
  if (it != stream.request_ids.end() && it->second == node.key()) stream.request_ids.erase(it);
  unmatched_bytes_ -= registration.matcher.bytes();
  if (!is_live()) return;
  span.is_confirmed = false;
  // It has a gap if the consumer may already know the state of one of its keys.
  if (initial_from_ ? span.range.lower < *initial_from_ : is_established_ || options_.initial) {
    span.has_gap = true;
  }
}

void RangeFeed::Retry(Span& span, const Status& why, Duration min_delay) {
  const TxnClientOptions& limits = core_->txn_options();
  const Instant now = core_->Now();
  if (span.outage.failures++ == 0) span.outage.began = now;
  Duration patience = is_established_ ? options_.max_outage : limits.timeout;
  if (why.code() == Code::kUnimplemented) {
    if (!is_established_) patience = std::min(patience, kUnimplementedGrace);
  } else if (why.code() != Code::kUnavailable) {
    return Fail(why);
  }
  if (now - span.outage.began >= patience && span.outage.failures >= kMinOutageFailures) {
    Change place{.key = span.range.lower};
    keys_.Decode(&place);
    return Fail(
        Status(why).WithContext("cannot watch the keys from " + DisplayKey(place.key) + " for " +
                                std::to_string(ToMilliseconds(now - span.outage.began)) + " ms"));
  }
  span.retry_at = now + std::max(span.backoff ? span.backoff->Next() : Duration(), min_delay);
  if (!span.backoff) span.backoff = core_->NewBackoff();
  RegisterAt(span.retry_at);
}

void RangeFeed::Read(const std::string& address) {
  const auto found = streams_.find(address);
  if (found == streams_.end() || is_paused_ || failure_) return;
  Stream& stream = found->second;
  FeedConnection::Input input = stream.connection->Take();
  transfer_time_ += input.transfer_time;
  for (cdcpb::ChangeDataEvent& message : input.messages) {
    if (message.has_hello()) OnHello(stream, message.hello());
    for (cdcpb::Event& event : *message.mutable_events()) OnEvent(event);
    for (const std::uint64_t region : message.resolved_ts().regions()) {
      const auto it = stream.request_ids.find(region);
      if (it == stream.request_ids.end()) continue;
      OnResolved(registrations_.at(it->second).span, message.resolved_ts().ts());
    }
  }
  if (input.end) OnStreamEnd(address, *input.end);
  if (!is_established_) is_established_ = IsConfirmed();
  listener_.on_update();
}

void RangeFeed::OnHello(Stream& stream, const FeedHello& hello) {
  stream.is_rutile = true;
  if (options_.since >= kMinIssuedTimestamp && options_.since < hello.history_start_ts()) {
    const std::string message =
        "cannot watch from timestamp " + std::to_string(options_.since) +
        ", because this cluster's history begins at " + std::to_string(hello.history_start_ts()) +
        "; what came before belongs to another cluster, so start again with the initial state";
    failure_ = Failure{.status = Status(Code::kOutOfRange, message),
                       .precedes_cluster = !hello.has_foreign_data(),
                       .earliest_ts = hello.history_start_ts()};
  }
  if (hello.is_api_v2() == (core_->txn_options().api == codec::ApiVersion::kV2)) return;
  Fail(Status(Code::kInvalidArgument,
              hello.is_api_v2()
                  ? "ApiVersionNotMatched: the cluster uses API V2; name the keyspace to watch "
                    "(--keyspace for rutile commands; --from-keyspace for a copy)"
                  : "ApiVersionNotMatched: the cluster uses API V1; watch without a keyspace"));
}

void RangeFeed::OnStreamEnd(const std::string& address, const Status& status) {
  const Stream& stream = streams_.at(address);
  const bool is_unimplemented = status.code() == Code::kUnimplemented;
  Status why(Code::kUnavailable, status.reason(),
             "the stream to " + address + " has ended: " + status.ToString());
  if (IsDenial(status)) why = status;
  if (is_unimplemented) {
    why =
        Status(Code::kUnimplemented, "the store at " + address +
                                         " has no change feeds; upgrade all nodes of the cluster");
    uses_legacy_call_ = !stream.is_legacy && !is_established_;
  }
  for (auto& [lower, span] : spans_) {
    if (stream.registrations == 0) break;
    if (span.request_id == 0) continue;
    const Registration& registration = registrations_.at(span.request_id);
    if (&registration.stream != &stream) continue;
    RUTILE_SOMETIMES(registration.is_initialized, "client: a watch loses the stream to a store");
    locator_->OnStreamLost(registration.target);
    Release(span);
    Retry(span, why);
  }
  streams_.erase(address);
}

void RangeFeed::OnEvent(cdcpb::Event& event) {
  const auto it = registrations_.find(event.request_id());
  if (it == registrations_.end() || failure_) return;
  Registration& registration = it->second;
  Span& span = registration.span;
  if (event.has_error()) return OnError(registration, event.error());
  if (event.has_bulk_change()) return OnBulkChange(registration, event.bulk_change());
  if (!event.has_entries()) return;
  if (!is_established_) span.outage = {};
  for (cdcpb::Event::Row& row : *event.mutable_entries()->mutable_entries()) {
    if (!OnRow(registration, std::move(row))) return;
  }
}

void RangeFeed::OnBulkChange(const Registration& registration, const FeedBulkChange& bulk) {
  const Span& span = registration.span;
  const bool is_scanning = !is_live() && !registration.is_initialized;
  if (is_scanning && bulk.last_ts() <= registration.checkpoint) return;
  std::optional<Change> change = ToChange(bulk, span.range, span.resolved_ts);
  if (!change) return;
  // The incremental scan cannot find the commits that a deletion has destroyed. The consumer must
  // learn this before it gets the remaining keys of their transactions.
  const std::uint64_t first_unread = registration.checkpoint + 1;
  if (is_scanning && !options_.is_raw && bulk.kind() != FeedBulkChange::IMPORT &&
      first_unread < change->commit_ts) {
    change->start_ts = first_unread;
    Change gap = *change;
    gap.kind = Change::Kind::kGap;
    gap.commit_ts = first_unread;
    gap.precedes_deletion = change->kind == Change::Kind::kDeleteRange;
    listener_.on_change(std::move(gap), /*is_initial=*/false);
    if (change->kind == Change::Kind::kGap) return;  // The longer gap includes it.
  }
  listener_.on_change(*std::move(change), /*is_initial=*/false);
}

void RangeFeed::OnError(Registration& registration, const cdcpb::Error& error) {
  constexpr std::uint64_t kMaxBackoffMillis = 10'000;
  Span& span = registration.span;
  locator_->OnError(registration.target, error);
  Release(span);
  const std::uint64_t backoff_ms = std::min(error.server_is_busy().backoff_ms(), kMaxBackoffMillis);
  Retry(span, ToStatus(error), Milliseconds(static_cast<std::int64_t>(backoff_ms)));
  if (failure_ && error.extension().reason() == FeedError::NO_RAW_HISTORY) {
    failure_->lacks_raw_history = true;
    failure_->earliest_ts = error.extension().earliest_ts();
  }
}

bool RangeFeed::OnRow(Registration& registration, cdcpb::Event::Row row) {
  if (row.type() == cdcpb::Event::COMMITTED) {
    OnCommitted(registration, std::move(row));
    return true;
  }
  const bool is_initialized = row.type() == cdcpb::Event::INITIALIZED;
  if (!is_initialized && (options_.bulk_only || !registration.span.range.Contains(row.key()))) {
    return true;
  }
  const bool is_old = row.commit_ts() <= registration.checkpoint;
  std::vector<cdcpb::Event::Row> committed;
  unmatched_bytes_ -= registration.matcher.bytes();
  const bool is_matched = registration.matcher.Add(std::move(row), &committed);
  unmatched_bytes_ += registration.matcher.bytes();
  for (cdcpb::Event::Row& one : committed) OnCommitted(registration, std::move(one));
  if (is_initialized) OnInitialized(registration);
  if (unmatched_bytes_ > options_.max_buffer_bytes) {
    Fail(Status(Code::kResourceExhausted,
                "uncommitted transactions do not fit into the watch's buffer of " +
                    std::to_string(options_.max_buffer_bytes) +
                    " bytes; watch a smaller range or use a larger buffer"));
  }
  if (is_matched || is_old) return true;
  // The incremental scan of a new registration finds the value.
  Span& span = registration.span;
  Deregister(span);
  Retry(span, Status(Code::kUnavailable, "the store has sent a commit without its prewrite"));
  return false;
}

void RangeFeed::OnCommitted(Registration& registration, cdcpb::Event::Row row) {
  const Span& span = registration.span;
  if (options_.bulk_only || row.op_type() == cdcpb::Event::Row::UNKNOWN) return;
  if (!span.range.Contains(row.key())) return;
  const bool is_initial =
      registration.reads_initial && !registration.is_initialized && row.commit_ts() == 0;
  if (is_initial) {
    initial_from_ = row.key() + '\0';
  } else if (!is_live() && row.commit_ts() <= span.resolved_ts) {
    if (row.commit_ts() <= registration.checkpoint) return;
    return Fail(Status(Code::kInternal,
                       "the store at " + registration.target.address + " has sent a commit at " +
                           std::to_string(row.commit_ts()) + " after the resolved timestamp " +
                           std::to_string(span.resolved_ts)));
  }
  listener_.on_change(ToChange(std::move(row), options_.old_values), is_initial);
}

void RangeFeed::OnInitialized(Registration& registration) {
  Span& span = registration.span;
  registration.is_initialized = span.is_confirmed = true;
  is_from_tikv_ |= !registration.stream.is_rutile;
  if (registration.reads_initial) {
    if (!registration.stream.is_rutile) {
      return Fail(Status(Code::kUnimplemented,
                         "TiKV cannot send the initial state of raw keys; scan them instead"));
    }
    if (initial_from_) initial_from_ = std::max(*initial_from_, span.range.upper);
    if (span.range.upper == keys_.range().upper) initial_from_.reset();
    RegisterAt(core_->Now());
  }
  if (!is_live()) {
    registration.stream.request_ids[registration.target.route.region.value()] = span.request_id;
    registration.stream.expedite_at = {};
    return;
  }
  span.outage = {};
  span.backoff = core_->NewBackoff();
  if (!std::exchange(span.has_gap, false)) return;
  RUTILE_SOMETIMES(true, "client: a live watch reports a gap");
  listener_.on_change(
      {.kind = Change::Kind::kGap, .key = span.range.lower, .end_key = span.range.upper},
      /*is_initial=*/false);
}

void RangeFeed::OnResolved(Span& span, std::uint64_t ts) {
  span.outage = {};
  if (ts <= span.resolved_ts || failure_) return;
  span.backoff = {};
  span.quiet_since = core_->Now();
  spans_.SetResolved(span, std::min(ts, ceiling_));
  if (ts >= ceiling_) Deregister(span);
}

void RangeFeed::Fail(Status status) {
  if (!failure_) failure_ = Failure{.status = std::move(status)};
}

}  // namespace rutile::client
