#include "server/events/node_watcher.h"

#include <algorithm>
#include <string>
#include <utility>

#include "base/diagnostics/event.h"
#include "monitoring/events/names.h"
#include "node/health/health.h"

namespace rutile::server {
namespace {

constexpr Duration kMinReportedPause = Seconds(2);

}  // namespace

void NodeWatcher::Observe(Instant now, const std::vector<Observation>& others) {
  const Duration gap = now - std::exchange(observed_at_, now).value_or(now);
  if (gap >= kMinReportedPause) {
    RUTILE_EVENT(logger_, kWarn, kNode, "node was paused", "its process did not run",
                 {"paused_ms", std::to_string(ToMilliseconds(gap))});
  }
  const auto live = static_cast<std::size_t>(std::ranges::count_if(others, &Observation::is_live));
  // Half is enough, so that the survivor of two nodes reports the other one.
  const bool has_majority = 2 * (live + 1) >= others.size() + 1;
  ObserveMajority(has_majority, others);
  if (!has_majority) {
    std::erase_if(absences_,
                  [](const auto& one) { return one.second.stage == Absence::Stage::kNew; });
    return;
  }
  for (const Observation& node : others) {
    const bool reports = std::ranges::none_of(others, [&](const Observation& other) {
      return other.store < self_ && other.store != node.store && other.is_live &&
             other.has_event_log;
    });
    ObserveNode(now, node, reports);
  }
}

void NodeWatcher::ObserveMajority(bool has_majority, const std::vector<Observation>& others) {
  if (has_majority && has_majority_ == false) {
    RUTILE_EVENT(logger_, kInfo, kNode, "node has regained contact with the majority",
                 "heartbeats have resumed");
  } else if (!has_majority && has_majority_ == true) {
    std::string silent;
    for (const Observation& node : others) {
      if (!node.is_live) silent.append(silent.empty() ? "" : ",").append(ToString(node.store));
    }
    RUTILE_EVENT(logger_, kError, kNode, "node has lost contact with the majority", "no heartbeats",
                 {"silent_stores", silent});
  }
  if (has_majority || has_majority_.has_value()) has_majority_ = has_majority;
}

void NodeWatcher::ObserveNode(Instant now, const Observation& node, bool reports) {
  const auto found = absences_.find(node.store);
  if (found == absences_.end()) {
    if (node.silent_since) absences_[node.store] = {.since = *node.silent_since};
    return;
  }
  Absence& absence = found->second;
  const LogField store{"store", ToString(node.store)};
  const LogField silence{"silent_ms", std::to_string(ToMilliseconds(now - absence.since))};
  if (node.is_live) {
    if (reports && absence.stage != Absence::Stage::kNew) {
      RUTILE_EVENT(logger_, kInfo, kNode, "node is up", "heartbeats have resumed", store, silence);
    }
    absences_.erase(found);
  } else if (absence.stage == Absence::Stage::kNew) {
    absence.stage = Absence::Stage::kDisconnected;
    if (reports) {
      RUTILE_EVENT(logger_, kWarn, kNode, monitoring::kNodeDisconnected, "no heartbeats", store,
                   silence);
    }
  } else if (absence.stage == Absence::Stage::kDisconnected &&
             now - absence.since > node::kNodeDownAfter) {
    absence.stage = Absence::Stage::kDown;
    if (reports) {
      RUTILE_EVENT(logger_, kWarn, kNode, "node is down", "no heartbeats", store, silence);
    }
  }
}

}  // namespace rutile::server
