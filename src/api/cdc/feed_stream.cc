#include "api/cdc/feed_stream.h"

#include <cstdlib>
#include <utility>
#include <variant>

#include "codec/boundaries.h"
#include "codec/cluster_history.h"
#include "env/env.h"
#include "proto/kvrpcpb.pb.h"
#include "store/region_access.h"

namespace rutile::rpc::cdc {
namespace {

// A client has this long to read the rest of a call that has ended. Then its output is discarded.
constexpr Duration kFeedCloseGrace = Seconds(10);
constexpr Duration kBusyErrorDelay = Seconds(1);
// The memory of an entry in the RegistrationTable without its keys.
constexpr std::size_t kRegistrationOverheadBytes = 256;

// Returns the region that a registration names, or the error with which it must be rejected.
std::variant<std::shared_ptr<const store::Region>, store::RegionError> FindWatchedRegion(
    const store::RegionAccess& store, const cdcpb::ChangeDataRequest& request) {
  const RegionId id = codec::ResolveRegionAlias(request.region_id());
  const std::optional<store::LeaseState> state =
      id == store::kPlacementRegion ? std::nullopt : store.GetLeaseState(id);
  if (!state || state->region->IsUninitialized()) return store::RegionNotFound{id};
  // An alias comes with rounded boundaries, by which a raw consumer would assume that it also gets
  // keys of the following regions.
  const bool is_misled = request.kv_api() == cdcpb::ChangeDataRequest::RawKV &&
                         codec::IsRegionAlias(request.region_id());
  if (is_misled || state->region->epoch.version != request.region_epoch().version()) {
    return store::EpochNotMatch{{*state->region}};
  }
  return state->region;
}

// Returns the status of a call that ends because of `error`.
Status StatusAfterFeedError(const cdcpb::Error& error) {
  if (error.has_compatibility()) {
    return Status(Code::kFailedPrecondition, error.extension().message());
  }
  return Status(Code::kUnavailable, "the registration has ended with an error; register again");
}

FeedHello HelloOf(const ChangeDataDeps& deps) {
  FeedHello hello;
  hello.set_is_api_v2(deps.config.api == codec::ApiVersion::kV2);
  const std::string start = deps.placement_value(codec::kHistoryStartKey);
  hello.set_history_start_ts(std::strtoull(start.c_str(), nullptr, 10));
  hello.set_has_foreign_data(!deps.placement_value(codec::kForeignDataKey).empty());
  return hello;
}

}  // namespace

FeedStream::FeedStream(std::shared_ptr<StreamContext> context, CallKind call, std::string peer,
                       std::shared_ptr<transport::StreamSender> sender)
    : context_(std::move(context)),
      call_(call),
      peer_(std::move(peer)),
      sender_(std::move(sender)),
      caller_(sender_->caller()) {}

void FeedStream::OnRequest(const cdcpb::ChangeDataRequest& request) {
  {
    MutexLock lock(mutex_);
    EndDeniedRegistrations();
    if (!has_ended_) Handle(request);
  }
  Flush();
}

void FeedStream::OnDrained() {
  MutexLock lock(mutex_);
  is_writing_ = false;
  AcknowledgeIfDrained();
}

void FeedStream::Close(Status status) {
  {
    MutexLock lock(mutex_);
    End(std::move(status));
  }
  Flush();
}

void FeedStream::CheckAccess() {
  {
    MutexLock lock(mutex_);
    EndDeniedRegistrations();
  }
  Flush();
}

void FeedStream::Deliver(std::vector<feed::Event> events) {
  {
    MutexLock lock(mutex_);
    owes_drained_ = true;
    Forward(std::move(events));
  }
  Flush();
}

void FeedStream::Disconnect(std::vector<feed::Event> events, Status reason) {
  {
    MutexLock lock(mutex_);
    Forward(std::move(events));
    End(std::move(reason));
  }
  Flush();
}

void FeedStream::Handle(const cdcpb::ChangeDataRequest& request) {
  if (!output_) {
    output_.emplace(DialectOf(call_, request));
    if (request.has_extension()) output_->AddHello(HelloOf(context_->deps));
  }
  const feed::RegistrationId client_id{.request = request.request_id(),
                                       .region = RegionId(request.region_id())};
  // A delayed error must not end a later registration with the same id.
  delayed_errors_.erase(client_id);
  if (request.extension().expedite()) {
    Expedite();
  } else if (request.has_deregister()) {
    for (const feed::RegistrationId id : registrations_.Select(client_id)) Deregister(id);
  } else if (request.has_notify_txn_status()) {
    End(Status(Code::kUnimplemented,
               "notify_txn_status is not supported; resolve the transaction's locks instead"));
  } else if (std::optional<cdcpb::Error> error = Register(request)) {
    ReportError(client_id, *std::move(error));
  }
}

std::optional<cdcpb::Error> FeedStream::Register(const cdcpb::ChangeDataRequest& request) {
  const ChangeDataDeps& deps = context_->deps;
  const RegionId region_id(request.region_id());
  // This comes first, because the client would apply any other error to the active registration.
  if (registrations_.Contains({.request = request.request_id(), .region = region_id})) {
    return ToFeedError(feed::Duplicate(), region_id);
  }
  const std::uint64_t cluster = deps.config.cluster.value();
  if (output_->dialect().checks_cluster_id && request.header().cluster_id() != cluster) {
    cdcpb::Error error;
    error.mutable_cluster_id_mismatch()->set_current(cluster);
    error.mutable_cluster_id_mismatch()->set_request(request.header().cluster_id());
    return error;
  }
  // Access depends on the region's boundaries. They belong to the version, which Feeds checks
  // again.
  const auto found = FindWatchedRegion(deps.store, request);
  if (const auto* error = std::get_if<store::RegionError>(&found)) {
    return ToFeedError(*error, region_id);
  }
  const store::Region& region = *std::get<std::shared_ptr<const store::Region>>(found);
  Result<ConvertedRequest> result = ConvertRequest(
      request, {.lower = region.start_key, .upper = region.end_key}, deps.config.api);
  if (!result.ok()) return FinalFeedError(std::string(result.status().message()));
  ConvertedRequest converted = std::move(result).value();
  if (const auto denial = FindDenial(converted.keys)) return DeniedFeedError(*denial);
  std::optional<QuotaCharge> charge = QuotaCharge::Try(
      context_->registrations,
      kRegistrationOverheadBytes + converted.keys.lower.size() + converted.keys.upper.size());
  if (!charge) {
    const store::ServerIsBusy busy{.reason = "the node has too many change feed registrations",
                                   .backoff = Seconds(1)};
    return ToFeedError(store::RegionError(busy), region_id);
  }
  converted.request.id = registrations_.Add({.client_id = converted.request.id,
                                             .keys = std::move(converted.keys),
                                             .is_extended = request.has_extension(),
                                             .charge = *std::move(charge)});
  if (!consumer_) consumer_ = deps.feeds.Connect(peer_, shared_from_this());
  deps.feeds.Register(*consumer_, std::move(converted.request));
  return std::nullopt;
}

void FeedStream::Deregister(feed::RegistrationId internal_id) {
  context_->deps.feeds.Deregister(*consumer_, internal_id);
  ChargeWhileQueued(registrations_.Find(internal_id)->charge.bytes());
  registrations_.Abandon(internal_id);
}

void FeedStream::Expedite() {
  if (!consumer_ || is_expedite_queued_) return;
  context_->deps.feeds.Expedite(*consumer_);
  if (context_->deps.executor == nullptr) return;
  is_expedite_queued_ = true;
  context_->deps.executor->Post([self = shared_from_this()] {
    MutexLock lock(self->mutex_);
    self->is_expedite_queued_ = false;
  });
}

void FeedStream::ChargeWhileQueued(std::size_t bytes) const {
  // The charge is destroyed first, because the context owns its quota.
  struct Held {
    std::shared_ptr<StreamContext> context;
    QuotaCharge charge;
  };
  if (context_->deps.executor == nullptr) return;
  context_->deps.executor->Post(
      [held = Held{context_, QuotaCharge::Force(context_->registrations, bytes)}] {});
}

std::optional<std::string> FeedStream::FindDenial(const KeyRange& keys) const {
  if (caller_ == nullptr) return std::nullopt;
  kvrpcpb::KeyRange range;
  range.set_start_key(keys.lower);
  range.set_end_key(keys.upper);
  // A message without keys needs the right on any key.
  const transport::Message* checked = &range;
  if (keys.empty()) checked = &cdcpb::Header::default_instance();
  auto denial = caller_->Admit(call_.is_v2 ? kEventFeedV2 : kEventFeed, checked);
  if (!denial) return std::nullopt;
  return std::move(denial->why);
}

void FeedStream::EndDeniedRegistrations() {
  if (caller_ == nullptr) return;
  const std::uint64_t version = caller_->policy_version();
  if (std::exchange(policy_version_, version) == version) return;
  std::vector<std::pair<feed::RegistrationId, std::string>> denied;
  for (const auto& [id, entry] : registrations_.entries()) {
    if (auto denial = FindDenial(entry.keys)) denied.emplace_back(id, *std::move(denial));
  }
  for (const auto& [id, why] : denied) {
    if (has_ended_) return;
    const feed::RegistrationId client_id = registrations_.Find(id)->client_id;
    Deregister(id);
    ReportError(client_id, DeniedFeedError(why));
  }
}

void FeedStream::Forward(std::vector<feed::Event> events) {
  EndDeniedRegistrations();
  for (feed::Event& event : events) {
    std::visit([this](auto& one) REQUIRES(mutex_) { ForwardEvent(std::move(one)); }, event);
  }
}

void FeedStream::ForwardEvent(feed::Rows rows) {
  if (const RegistrationTable::Entry* entry = registrations_.Find(rows.id)) {
    output_->AddRows(entry->client_id, std::move(rows.rows), entry->is_extended);
  }
}

void FeedStream::ForwardEvent(feed::Bulk bulk) {
  const RegistrationTable::Entry* entry = registrations_.Find(bulk.id);
  if (entry == nullptr) return;
  bulk.id = entry->client_id;
  // The bounds are keys too, so they must not reveal anything outside the registration.
  bulk.range = bulk.range.Intersect(entry->keys);
  if (!bulk.range.empty()) output_->AddBulk(bulk);
}

void FeedStream::ForwardEvent(const feed::Initialized& initialized) {
  if (const RegistrationTable::Entry* entry = registrations_.Find(initialized.id)) {
    output_->AddInitialized(entry->client_id);
  }
}

void FeedStream::ForwardEvent(const feed::Resolved& resolved) {
  for (const RegionId region : resolved.regions) {
    if (const auto* entry = registrations_.Find({.request = resolved.request, .region = region})) {
      output_->AddResolved(entry->client_id, resolved.ts);
    }
  }
}

void FeedStream::ForwardEvent(const feed::Ended& ended) {
  const RegistrationTable::Entry* entry = registrations_.Find(ended.id);
  if (entry == nullptr) return;
  const feed::RegistrationId client_id = entry->client_id;
  registrations_.Remove(ended.id);
  ReportError(client_id, ToFeedError(ended.reason, client_id.region));
}

void FeedStream::ReportError(feed::RegistrationId client_id, cdcpb::Error error) {
  if (output_->dialect().ends_after_error) End(StatusAfterFeedError(error));
  Executor* const executor = context_->deps.executor;
  std::optional<QuotaCharge> charge;
  if ((error.has_server_is_busy() || error.has_congested()) && !output_->dialect().backs_off &&
      !has_ended_ && executor != nullptr) {
    charge = QuotaCharge::Try(context_->delayed_errors,
                              kRegistrationOverheadBytes + error.ByteSizeLong());
  }
  if (!charge) return output_->AddError(client_id, std::move(error));
  delayed_errors_[client_id] = {std::move(error), *std::move(charge)};
  if (std::exchange(is_release_scheduled_, true)) return;
  executor->PostAfter(kBusyErrorDelay, [weak = weak_from_this()] {
    const std::shared_ptr<FeedStream> self = weak.lock();
    if (self == nullptr) return;
    {
      MutexLock lock(self->mutex_);
      self->ReleaseDelayedErrors();
    }
    self->Flush();
  });
}

void FeedStream::ReleaseDelayedErrors() {
  is_release_scheduled_ = false;
  for (auto& [id, delayed] : std::exchange(delayed_errors_, {})) {
    output_->AddError(id, std::move(delayed.first));
  }
}

void FeedStream::End(Status status) {
  if (std::exchange(has_ended_, true)) return;
  unsent_status_ = std::move(status);
  ReleaseDelayedErrors();
  if (!consumer_) return;
  context_->deps.feeds.Close(*consumer_);
  consumer_.reset();
  std::size_t bytes = 0;
  for (const auto& [id, entry] : registrations_.entries()) bytes += entry.charge.bytes();
  ChargeWhileQueued(bytes);
  registrations_.Clear();
}

void FeedStream::Flush() {
  {
    MutexLock lock(mutex_);
    if (std::exchange(is_flushing_, true)) return;
  }
  bool has_written_all = false;
  while (true) {
    std::vector<cdcpb::ChangeDataEvent> messages;
    std::optional<Status> status;
    {
      MutexLock lock(mutex_);
      if (has_written_all) is_writing_ = false;
      if (output_) messages = output_->Take();
      status.swap(unsent_status_);
      if (messages.empty() && !status) {
        is_flushing_ = false;
        return AcknowledgeIfDrained();
      }
      is_writing_ = true;
    }
    for (const cdcpb::ChangeDataEvent& message : messages) {
      has_written_all = sender_->Send(message) == 0;
    }
    if (status) sender_->FinishWithin(*status, kFeedCloseGrace);
  }
}

void FeedStream::AcknowledgeIfDrained() {
  if (!owes_drained_ || !consumer_ || is_flushing_ || is_writing_) return;
  // The transport's last OnDrained() may have been about earlier output.
  if (sender_->has_queued_output()) return;
  owes_drained_ = false;
  context_->deps.feeds.OnDrained(*consumer_);
}

}  // namespace rutile::rpc::cdc
