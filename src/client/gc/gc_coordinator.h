#pragma once

#include <functional>
#include <memory>

#include "base/random.h"
#include "base/status.h"
#include "base/time.h"
#include "client/gc/gc_rounds.h"
#include "client/routing/connections.h"
#include "env/env.h"

namespace rutile::client {

// Runs GC rounds periodically on behalf of one node. The first round starts one interval after
// Start(), and each later round one interval after the previous one ends. A round is skipped if the
// node is not the cluster's GC coordinator at that time.
//
// Thread-safe.
class GcCoordinator {
 public:
  // Callbacks into the node. Both run on the executor and must not block.
  struct Node {
    std::function<bool()> is_coordinator = {};  // Whether this node should run rounds now.
    std::function<void(const Result<GcRoundResult>&)> on_round = {};
  };

  // Requires a positive interval. `clock`, `random`, `executor` and everything that `node` refers
  // to must outlive this object and any round in progress. Such a round ends soon after Stop(), or
  // when the executor is shut down. `random` is used only on `executor`.
  GcCoordinator(GcOptions options, Duration interval, Node node, Connect connect,
                const Clock& clock, Random& random, Executor& executor);
  // Calls Stop().
  ~GcCoordinator();
  GcCoordinator(const GcCoordinator&) = delete;
  GcCoordinator& operator=(const GcCoordinator&) = delete;

  // Schedules the first round. Call it only once.
  void Start();
  // Prevents further rounds, and makes a round in progress fail at its next step. Idempotent.
  void Stop();

 private:
  class Loop;
  const std::shared_ptr<Loop> loop_;  // Timers and rounds refer to it weakly.
};

}  // namespace rutile::client
