#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "api/cdc/change_data_service.h"
#include "api/cdc/event_encoder.h"
#include "api/cdc/registration_table.h"
#include "api/cdc/request_conversion.h"
#include "base/mutex.h"
#include "base/quota.h"
#include "feed/feeds.h"
#include "transport/stream.h"

namespace rutile::rpc::cdc {

inline constexpr std::string_view kEventFeed = "/cdcpb.ChangeData/EventFeed";
inline constexpr std::string_view kEventFeedV2 = "/cdcpb.ChangeData/EventFeedV2";

// What all streams of a node share.
struct StreamContext {
  explicit StreamContext(ChangeDataDeps deps_in)
      : deps(std::move(deps_in)), registrations(deps.registration_bytes) {}

  const ChangeDataDeps deps;
  MemoryQuota registrations;
  MemoryQuota delayed_errors{std::size_t{32} << 20};
};

// Connects one call of cdcpb.ChangeData to feed::Feeds.
//
// Requests arrive on a transport thread and events on the feed executor. Both add their output to
// one encoder under the lock, which fixes its order. Whichever thread finds no other doing so then
// sends it without the lock, because a sender may call back. Feeds is told that a batch is drained
// once the transport has written all output.
//
// Thread-safe.
class FeedStream final : public feed::Sink, public std::enable_shared_from_this<FeedStream> {
 public:
  FeedStream(std::shared_ptr<StreamContext> context, CallKind call, std::string peer,
             std::shared_ptr<transport::StreamSender> sender);

  // The transport's events; see transport::StreamHandler.
  void OnRequest(const cdcpb::ChangeDataRequest& request);
  void OnDrained();
  // Ends the call and all registrations. Only the first call has an effect.
  void Close(Status status);

  // Ends the registrations that the caller may no longer read.
  void CheckAccess();

  void Deliver(std::vector<feed::Event> events) override;
  void Disconnect(std::vector<feed::Event> events, Status reason) override;

 private:
  void Handle(const cdcpb::ChangeDataRequest& request) REQUIRES(mutex_);
  // Returns the error that rejects the registration, if any.
  std::optional<cdcpb::Error> Register(const cdcpb::ChangeDataRequest& request) REQUIRES(mutex_);
  void Deregister(feed::RegistrationId internal_id) REQUIRES(mutex_);
  void Expedite() REQUIRES(mutex_);
  // Charges `bytes` until the feed executor has run what was posted so far.
  void ChargeWhileQueued(std::size_t bytes) const;
  // Returns why the caller may not read `keys`, or nullopt if it may.
  std::optional<std::string> FindDenial(const KeyRange& keys) const;
  void EndDeniedRegistrations() REQUIRES(mutex_);

  // These add the events of active registrations to the output, and drop the others.
  void Forward(std::vector<feed::Event> events) REQUIRES(mutex_);
  void ForwardEvent(feed::Rows rows) REQUIRES(mutex_);
  void ForwardEvent(feed::Bulk bulk) REQUIRES(mutex_);
  void ForwardEvent(const feed::Initialized& initialized) REQUIRES(mutex_);
  void ForwardEvent(const feed::Resolved& resolved) REQUIRES(mutex_);
  void ForwardEvent(const feed::Ended& ended) REQUIRES(mutex_);
  // Reports an error. If the client would retry it in a tight loop, it is delayed.
  void ReportError(feed::RegistrationId client_id, cdcpb::Error error) REQUIRES(mutex_);
  void ReleaseDelayedErrors() REQUIRES(mutex_);
  // Releases the registrations, and lets the call end with `status` after the output so far.
  void End(Status status) REQUIRES(mutex_);

  // Sends the output, unless another thread is doing that. It is called without the lock.
  void Flush();
  void AcknowledgeIfDrained() REQUIRES(mutex_);

  const std::shared_ptr<StreamContext> context_;
  const CallKind call_;
  const std::string peer_;
  const std::shared_ptr<transport::StreamSender> sender_;
  const std::shared_ptr<const transport::Caller> caller_;  // It is null if access is not checked.

  Mutex mutex_;
  std::optional<EventEncoder> output_ GUARDED_BY(mutex_);  // The first request sets it.
  // It is set from the first accepted registration until End().
  std::optional<feed::ConsumerId> consumer_ GUARDED_BY(mutex_);
  RegistrationTable registrations_ GUARDED_BY(mutex_);
  // The keys are the client's ids.
  std::map<feed::RegistrationId, std::pair<cdcpb::Error, QuotaCharge>> delayed_errors_
      GUARDED_BY(mutex_);
  bool is_release_scheduled_ GUARDED_BY(mutex_) = false;
  // All registrations were allowed under this version of the access policy, or a later one.
  std::uint64_t policy_version_ GUARDED_BY(mutex_) = 0;
  bool is_expedite_queued_ GUARDED_BY(mutex_) = false;
  bool has_ended_ GUARDED_BY(mutex_) = false;
  std::optional<Status> unsent_status_ GUARDED_BY(mutex_);  // End() sets it and Flush() takes it.
  bool is_flushing_ GUARDED_BY(mutex_) = false;
  bool is_writing_ GUARDED_BY(mutex_) = false;    // The transport's OnDrained() is outstanding.
  bool owes_drained_ GUARDED_BY(mutex_) = false;  // Feeds waits for its OnDrained().
};

}  // namespace rutile::rpc::cdc
