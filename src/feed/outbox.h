#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "feed/context.h"

namespace rutile::feed {

// The queue of one consumer. Rows, resolved timestamps and errors all pass through it in order, so
// that a resolved timestamp cannot overtake a row. Its memory counts in Context::queued_bytes.
class Outbox {
 public:
  Outbox(Context& context, ConsumerId consumer, std::shared_ptr<Sink> sink)
      : context_(context), consumer_(consumer), sink_(std::move(sink)) {}
  ~Outbox() { Release(bytes_); }
  Outbox(const Outbox&) = delete;
  Outbox& operator=(const Outbox&) = delete;

  void Push(Event event);
  void PushRow(RegistrationId id, Row row);
  // Registrations that are resolved at the same timestamp share one event.
  void PushResolved(RegistrationId id, mvcc::Timestamp ts);
  // These account for events that a registration holds back.
  void Reserve(std::size_t bytes);
  void Release(std::size_t bytes);
  void MarkRunnable() { context_.runnable.insert(consumer_); }

  // Passes a batch to the sink, unless it is still sending the previous one.
  void Deliver();
  void OnDrained();
  // Drops the waiting events of registrations that are about to end.
  void Drop(const std::set<RegistrationId>& ids);
  // Drops what is queued, and disconnects the sink with `last` as its final events.
  void Disconnect(std::vector<Event> last, Status reason);

  // Returns whether a scan may add rows.
  bool has_room() const { return waiting_bytes_ < context_.step_bytes(); }
  std::size_t bytes() const { return bytes_; }
  std::map<RegistrationId, std::size_t> WaitingRowBytes() const;
  std::uint64_t rows_delivered() const { return rows_delivered_; }
  // Returns when the sink was given the batch that it is still sending, if there is one.
  std::optional<Instant> sending_since() const { return sending_since_; }
  // Returns the first resolved timestamp that still waits for the sink.
  std::optional<mvcc::Timestamp> FirstWaitingResolved() const;

 private:
  struct Queued {
    Event event;
    std::size_t bytes = 0;
  };

  void Append(Event event);
  void AppendResolved();

  Context& context_;
  const ConsumerId consumer_;
  const std::shared_ptr<Sink> sink_;
  std::deque<Queued> queue_;
  // The resolved timestamps that belong behind `queue_`, by request and timestamp.
  std::map<std::pair<std::uint64_t, mvcc::Timestamp>, std::vector<RegionId>> resolved_;
  std::size_t bytes_ = 0;          // It includes the next two, and what is reserved.
  std::size_t waiting_bytes_ = 0;  // The events in `queue_`.
  std::size_t sending_bytes_ = 0;  // The batch that the sink has.
  std::optional<Instant> sending_since_;
  std::uint64_t rows_delivered_ = 0;
};

}  // namespace rutile::feed
