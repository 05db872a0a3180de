#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/diagnostics/event.h"
#include "base/diagnostics/metrics.h"
#include "base/ids.h"
#include "base/mutex.h"
#include "env/env.h"
#include "proto/rutile/events.pb.h"

namespace rutile::monitoring {

// Collects the events that this node reports, counts them, and summarizes floods.
//
// Events with the same kind, message, reason and store form a group. In one period, the first few
// events of a group are kept, and the others become one summary. While a flood lasts, each further
// period yields only a summary. Periods end in Take(), so memory is bounded even if nobody calls
// it.
//
// Thread-safe. No method blocks or does I/O.
class EventRecorder final : public EventSink {
 public:
  static constexpr Duration kPeriod = Seconds(5);
  // These two limit the events of one group and period that are not summarized.
  static constexpr std::size_t kMaxRegionEvents = 10;
  static constexpr std::size_t kMaxClusterEvents = 100;  // Nodes, settings and backups.
  static constexpr std::size_t kMaxGroups = 256;
  static constexpr int kMaxSampleRegions = 10;

  // Returns the name of a store's node. The zero id stands for this node.
  using NameOf = std::function<std::string(StoreId)>;

  // Becomes the event sink of `logger` for its lifetime. Both arguments outlive the object.
  EventRecorder(Logger& logger, const Clock& clock);
  ~EventRecorder() override;

  bool Record(const Event& event) override;
  // Returns the new events and the summaries of the periods that have ended, or of all if
  // `ends_periods` is set. It logs a line for each summary.
  std::vector<ClusterEvent> Take(const NameOf& name_of, bool ends_periods = false);
  const MetricRegistry& registry() const { return registry_; }

 private:
  struct Group {
    Instant period_end = {};
    std::size_t limit = 0;
    std::size_t allowance = 0;  // How many more events are kept in this period.
    LogLevel level = LogLevel::kInfo;
    ClusterEvent summary = {};  // Its count is zero until the allowance is used up.
  };

  Counter& CounterOf(EventKind kind, std::string_view reason) REQUIRES(mutex_);

  Logger& logger_;
  const Clock& clock_;
  MetricRegistry registry_;

  Mutex mutex_;
  std::map<std::string, Group> groups_ GUARDED_BY(mutex_);
  std::vector<ClusterEvent> kept_ GUARDED_BY(mutex_);
  std::map<std::pair<EventKind, std::string>, Counter*> counters_ GUARDED_BY(mutex_);
};

}  // namespace rutile::monitoring
