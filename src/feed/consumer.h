#pragma once

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "feed/context.h"
#include "feed/outbox.h"
#include "feed/registration.h"

namespace rutile::feed {

// One stream of events and its registrations. Its scans run one at a time, and only as fast as the
// sink takes their rows and the pacer allows.
class Consumer {
 public:
  Consumer(Context& context, ConsumerId id, std::string name, std::shared_ptr<Sink> sink)
      : context_(context), id_(id), name_(std::move(name)), outbox_(context, id, std::move(sink)) {}
  ~Consumer();
  Consumer(const Consumer&) = delete;
  Consumer& operator=(const Consumer&) = delete;

  const std::string& name() const { return name_; }
  Outbox& outbox() { return outbox_; }

  // Returns the new registration, or null if its id is in use, which the consumer is told.
  std::shared_ptr<Registration> Register(Request request);
  void Deregister(RegistrationId id);
  // Appends the regions of the registrations that have timestamps.
  void ListRegions(std::vector<RegionId>* regions) const;

  // Scans a little and sends what is queued. Returns when to call it again, or nullopt if it has
  // nothing to scan or must wait for the sink.
  std::optional<Instant> Run();
  // Ends the registrations that have more than an even share of the queue with Congested, and drops
  // their events. Returns false if there is none, as with a single registration.
  bool EndBusiestRegistrations();
  // Ends all registrations with Congested, and then the stream.
  void Disconnect(Status reason);
  // Forgets the registrations that have ended, and describes the rest. It does not set the lag.
  Statistics::Consumer Summarize();

 private:
  // Returns the first registration that is scanning, or null.
  Registration* NextScan();
  void RunScanStep();

  Context& context_;
  const ConsumerId id_;
  const std::string name_;
  Outbox outbox_;
  std::map<RegistrationId, std::shared_ptr<Registration>> registrations_;
  std::deque<std::shared_ptr<Registration>> uninitialized_;  // They are in order of arrival.
  Instant scans_resume_at_ = {};  // The end of the pause after the last step.
};

}  // namespace rutile::feed
