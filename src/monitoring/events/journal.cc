#include "monitoring/events/journal.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "base/diagnostics/event.h"

namespace rutile::monitoring {
namespace {

// An origin is a time in milliseconds, followed by this many random bits.
constexpr int kOriginRandomBits = 20;

}  // namespace

void EventJournal::Append(ClusterEvent event) {
  MutexLock lock(mutex_);
  event.set_origin(origin_);
  event.set_sequence(++sequence_);
  // A long-running process also needs a new origin when cursors have forgotten its old one.
  if (origin_ == 0 || cursor_.Covers(event)) {
    const std::uint64_t millis =
        std::max(event.time_ms(), (cursor_.newest_origin() >> kOriginRandomBits) + 1);
    origin_ = millis << kOriginRandomBits | random_ % (std::uint64_t{1} << kOriginRandomBits);
    event.set_origin(origin_);
  }
  Add(std::move(event));
}

void EventJournal::Merge(const ClusterEvent& event) {
  MutexLock lock(mutex_);
  Add(event);
}

void EventJournal::Add(ClusterEvent event) {
  if (!cursor_.Advance(event) || event.ByteSizeLong() > kMaxEventBytes) return;
  // Anyone can cause a failed change, so warnings about settings must not evict the changes.
  const bool is_own_queue =
      event.kind() == ToString(EventKind::kSetting) && event.level() != "info";
  const std::string kind = IsEventKind(event.kind()) ? event.kind() : "";
  std::deque<std::uint64_t>& of_kind = by_kind_[is_own_queue ? kind + " warning" : kind];
  of_kind.push_back(++arrivals_);
  events_[arrivals_] = std::make_shared<const ClusterEvent>(std::move(event));
  if (of_kind.size() <= kMaxEventsPerKind) return;
  events_.erase(of_kind.front());
  of_kind.pop_front();
}

std::vector<EventPtr> EventJournal::Find(const EventFilter& filter, std::size_t limit,
                                         const std::string& before) const {
  const EventOrder end = ParseEventId(before).value_or(EventOrder{UINT64_MAX, 0, 0});
  std::vector<EventPtr> found = After(EventCursor());
  std::erase_if(found, [&](const EventPtr& event) {
    return OrderOf(*event) >= end || !filter.Matches(*event);
  });
  std::ranges::sort(found, std::greater<>(), [](const EventPtr& event) { return OrderOf(*event); });
  found.resize(std::min(found.size(), limit));
  return found;
}

std::vector<EventPtr> EventJournal::After(const EventCursor& cursor, std::size_t limit) const {
  std::vector<EventPtr> found;
  MutexLock lock(mutex_);
  // Most calls come from readers that are up to date.
  if (cursor.Covers(cursor_)) return found;
  for (const auto& [arrival, event] : events_) {
    if (found.size() == limit) break;
    if (!cursor.Covers(*event)) found.push_back(event);
  }
  return found;
}

EventCursor EventJournal::cursor() const {
  MutexLock lock(mutex_);
  return cursor_;
}

}  // namespace rutile::monitoring
