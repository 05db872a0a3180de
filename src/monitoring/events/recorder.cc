#include "monitoring/events/recorder.h"

#include <algorithm>
#include <cstdlib>

#include "base/printable.h"
#include "monitoring/events/query.h"

namespace rutile::monitoring {
namespace {

// With these limits, an event fits into EventJournal::kMaxEventBytes.
constexpr int kMaxEventDetails = 8;
constexpr std::size_t kMaxDetailNameBytes = 32;
constexpr std::size_t kMaxEventTextBytes = 300;
constexpr std::string_view kStoreSuffix = "_store";

std::uint64_t ParseEventNumber(const std::string& text) {
  return std::strtoull(text.c_str(), nullptr, 10);
}

// The result's node is still a store id, or empty.
ClusterEvent ToClusterEvent(const Event& event, std::uint64_t time_ms) {
  ClusterEvent out;
  out.set_time_ms(time_ms);
  out.set_kind(std::string(ToString(event.kind)));
  out.set_level(event.level == LogLevel::kError  ? "error"
                : event.level == LogLevel::kWarn ? "warn"
                                                 : "info");
  out.set_message(Printable(event.message, kMaxEventTextBytes));
  out.set_reason(Printable(event.fields.front().value, kMaxEventTextBytes));
  out.set_count(1);
  for (const LogField& field : event.fields.subspan(1)) {
    const bool is_absent =
        field.value.empty() || (field.key.ends_with(kStoreSuffix) && field.value == "0");
    if (field.key == "region") {
      out.add_regions(ParseEventNumber(field.value));
    } else if (field.key == "store") {
      out.set_node(field.value);
    } else if (!is_absent && out.details_size() < kMaxEventDetails) {
      ClusterEvent::Detail& detail = *out.add_details();
      detail.set_name(Printable(field.key, kMaxDetailNameBytes));
      detail.set_value(Printable(field.value, kMaxEventTextBytes));
    }
  }
  return out;
}

void AddToSummary(const ClusterEvent& event, ClusterEvent* summary) {
  if (summary->count() == 0) {
    *summary = event;
    return;
  }
  summary->set_count(summary->count() + 1);
  summary->set_until_ms(event.time_ms());
  if (event.message() != summary->message()) summary->set_message("various events");
  if (event.reason() != summary->reason()) summary->set_reason("various reasons");
  for (const std::uint64_t region : event.regions()) {
    if (summary->regions_size() < EventRecorder::kMaxSampleRegions &&
        std::ranges::count(summary->regions(), region) == 0) {
      summary->add_regions(region);
    }
  }
  for (int i = summary->details_size() - 1; i >= 0; --i) {
    const ClusterEvent::Detail& shared = summary->details(i);
    const bool has_it = std::ranges::any_of(event.details(), [&](const ClusterEvent::Detail& own) {
      return own.name() == shared.name() && own.value() == shared.value();
    });
    if (!has_it) summary->mutable_details()->DeleteSubrange(i, 1);
  }
}

void ResolveNodeNames(const EventRecorder::NameOf& name_of, ClusterEvent* event) {
  const auto resolve = [&](const std::string& id) {
    return Printable(name_of(StoreId(ParseEventNumber(id))));
  };
  event->set_reporter(resolve(""));
  event->set_node(resolve(event->node()));
  for (ClusterEvent::Detail& detail : *event->mutable_details()) {
    if (!detail.name().ends_with(kStoreSuffix)) continue;
    detail.set_name(detail.name().substr(0, detail.name().size() - kStoreSuffix.size()) + "_node");
    detail.set_value(resolve(detail.value()));
  }
}

}  // namespace

EventRecorder::EventRecorder(Logger& logger, const Clock& clock) : logger_(logger), clock_(clock) {
  {
    // Prometheus misses the first increase of a series that did not exist before.
    MutexLock lock(mutex_);
    for (const char* reason : {"election timeout", "leader's node is disconnected",
                               "leader transfer", "no contact with a quorum"}) {
      CounterOf(EventKind::kElection, reason);
    }
  }
  logger_.SetEventSink(this);
}

EventRecorder::~EventRecorder() { logger_.SetEventSink(nullptr); }

Counter& EventRecorder::CounterOf(EventKind kind, std::string_view reason) {
  // The reasons of the other kinds may be any text.
  const std::string label(kind <= EventKind::kMove ? reason : "");
  Counter*& counter = counters_[{kind, label}];
  if (counter == nullptr) {
    counter = &registry_.AddCounter(
        "rutile_events_total", "Events that this node has reported, including summarized ones.",
        {{"kind", std::string(ToString(kind))}, {"reason", label}});
  }
  return *counter;
}

bool EventRecorder::Record(const Event& event) {
  ClusterEvent recorded = ToClusterEvent(event, clock_.WallMillis());
  std::string key = recorded.kind() + "\n" + recorded.message() + "\n" + recorded.reason() + "\n" +
                    recorded.node();
  const bool is_about_cluster = event.kind == EventKind::kNode ||
                                event.kind == EventKind::kSetting ||
                                event.kind == EventKind::kBackup;
  const std::size_t limit = is_about_cluster ? kMaxClusterEvents : kMaxRegionEvents;
  const Instant now = clock_.Now();

  MutexLock lock(mutex_);
  CounterOf(event.kind, recorded.reason()).Add();
  if (groups_.size() >= kMaxGroups && !groups_.contains(key)) key = recorded.kind();
  const auto [found, is_new] = groups_.try_emplace(std::move(key));
  Group& group = found->second;
  if (is_new) {
    group = {.period_end = now + kPeriod, .limit = limit, .allowance = limit, .level = event.level};
  }
  if (group.allowance == 0) {
    AddToSummary(recorded, &group.summary);
    return false;
  }
  --group.allowance;
  kept_.push_back(std::move(recorded));
  return true;
}

std::vector<ClusterEvent> EventRecorder::Take(const NameOf& name_of, bool ends_periods) {
  const Instant now = clock_.Now();
  std::vector<ClusterEvent> events;
  std::vector<std::pair<LogLevel, ClusterEvent>> summaries;
  {
    MutexLock lock(mutex_);
    events.swap(kept_);
    for (auto next = groups_.begin(); next != groups_.end();) {
      const auto current = next++;
      Group& group = current->second;
      if (now < group.period_end && !ends_periods) continue;
      const std::uint64_t count = group.summary.count();
      if (count > 0) summaries.emplace_back(group.level, std::exchange(group.summary, {}));
      group.period_end = now + kPeriod;
      if (count <= group.limit) groups_.erase(current);  // There was no flood, or it is over.
    }
  }
  for (ClusterEvent& event : events) ResolveNodeNames(name_of, &event);
  for (auto& [level, summary] : summaries) {
    ResolveNodeNames(name_of, &summary);
    if (logger_.IsOn(level)) {
      logger_.Write(level, __FILE__, __LINE__, summary.message(),
                    {{"reason", summary.reason()},
                     {"count", std::to_string(summary.count())},
                     {"since", FormatUtcTime(summary.time_ms())},
                     {"node", summary.node()},
                     {"sample_regions", JoinRegions(summary)}});
    }
    events.push_back(std::move(summary));
  }
  return events;
}

}  // namespace rutile::monitoring
