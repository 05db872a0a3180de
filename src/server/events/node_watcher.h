#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "base/diagnostics/log.h"
#include "base/ids.h"
#include "base/time.h"

namespace rutile::server {

// Reports as events when other nodes are disconnected, down and up again.
//
// Every node sees such a change, but only the connected node with the lowest store id reports it.
// A node that has lost the majority may be the one that is cut off, so it reports only that.
//
// Not thread-safe.
class NodeWatcher {
 public:
  // What this node knows about another one.
  struct Observation {
    StoreId store = {};
    bool is_live = false;
    bool has_event_log = false;                // It runs a release that reports events.
    std::optional<Instant> silent_since = {};  // Set if it is not live, but was.
  };

  // `logger` outlives the object.
  NodeWatcher(StoreId self, Logger& logger) : self_(self), logger_(logger) {}

  // Call it several times a second with all other nodes. A longer gap is reported as a pause.
  void Observe(Instant now, const std::vector<Observation>& others);

 private:
  // The time in which a node is not heard from.
  struct Absence {
    // A new absence is reported at the next observation. By then it is known whether other nodes
    // have gone at the same time, which decides who reports it.
    enum class Stage : std::uint8_t { kNew, kDisconnected, kDown };
    Instant since = {};
    Stage stage = Stage::kNew;
  };

  void ObserveMajority(bool has_majority, const std::vector<Observation>& others);
  void ObserveNode(Instant now, const Observation& node, bool reports);

  const StoreId self_;
  Logger& logger_;
  std::optional<Instant> observed_at_;
  std::optional<bool> has_majority_;  // Absent until this node has first reached a majority.
  std::map<StoreId, Absence> absences_;
};

}  // namespace rutile::server
