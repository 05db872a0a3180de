#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "monitoring/events/cursor.h"
#include "monitoring/events/query.h"
#include "proto/rutile/events.pb.h"

namespace rutile::monitoring {

using EventPtr = std::shared_ptr<const ClusterEvent>;

// One node's copy of the cluster's event log, in memory.
//
// It keeps the last kMaxEventsPerKind events of each kind, so a flood of elections cannot evict a
// change of a setting. Neither can failed changes, which count separately. Events are kept in order
// of arrival, which for each origin is the order of their sequences. An event that has arrived
// before is ignored, even if it was evicted since.
//
// Thread-safe. No method blocks or does I/O.
class EventJournal {
 public:
  static constexpr std::size_t kMaxEventsPerKind = 1000;
  static constexpr std::size_t kMaxEventBytes = 4096;

  // `random` distinguishes this process from others that start in the same millisecond.
  explicit EventJournal(std::uint64_t random) : random_(random) {}

  // Adds an event of this process, and gives it its origin and sequence.
  void Append(ClusterEvent event);
  // Adds an event from the disk or from another node, unless it has arrived before.
  void Merge(const ClusterEvent& event);

  // Returns the newest `limit` events that match `filter`, the newest first. If `before` is not
  // empty, it is the EventId() of an event, and only events older than that one are returned.
  std::vector<EventPtr> Find(const EventFilter& filter, std::size_t limit,
                             const std::string& before = {}) const;
  // Returns the first `limit` events that `cursor` does not cover, in order of arrival.
  std::vector<EventPtr> After(const EventCursor& cursor, std::size_t limit = SIZE_MAX) const;
  // Returns a cursor that covers all events that have arrived.
  EventCursor cursor() const;

 private:
  void Add(ClusterEvent event) REQUIRES(mutex_);

  const std::uint64_t random_;

  mutable Mutex mutex_;
  std::uint64_t origin_ GUARDED_BY(mutex_) = 0;  // Zero until the first Append().
  std::uint64_t sequence_ GUARDED_BY(mutex_) = 0;
  EventCursor cursor_ GUARDED_BY(mutex_);
  std::uint64_t arrivals_ GUARDED_BY(mutex_) = 0;
  std::map<std::uint64_t, EventPtr> events_ GUARDED_BY(mutex_);  // The key is the arrival number.
  // The keys of `events_` for each kind. Kinds that only later releases know share one queue.
  std::map<std::string, std::deque<std::uint64_t>> by_kind_ GUARDED_BY(mutex_);
};

}  // namespace rutile::monitoring
