#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/key_range.h"
#include "base/random.h"
#include "base/time.h"
#include "client/channel.h"
#include "client/gc/gc_coordinator.h"
#include "codec/api_version.h"
#include "env/env.h"

namespace rutile::client {
class LockSweeper;
}

namespace rutile::server {

// Runs this node's GC coordinator on a schedule that can change while the node runs.
//
// The coordinator periodically resolves locks and advances the cluster's safe point, acting as an
// ordinary client. Its schedule is fixed, so a change replaces it and restarts the interval.
//
// Not thread-safe. The server uses it on the operations executor, and stops it after that executor.
class GcRunner {
 public:
  struct Schedule {
    Duration interval = {};  // Zero turns GC off on this node.
    Duration life_time = {};

    // Returns zero if GC is off.
    Duration ActiveLifeTime() const { return interval == Duration() ? Duration() : life_time; }
    friend bool operator==(const Schedule&, const Schedule&) = default;
  };
  // The references outlive the runner, and the executor stops before it is destroyed.
  struct Deps {
    codec::ApiVersion api = codec::ApiVersion::kV1;
    std::function<std::vector<std::string>()> endpoints;  // Called for each new coordinator.
    client::GcCoordinator::Node node;
    client::Connect connect;
    const Clock& clock;
    Executor& executor;  // The rounds run here.
  };
  GcRunner(Schedule schedule, std::uint64_t seed, Deps deps)
      : deps_(std::move(deps)), schedule_(schedule), random_(seed) {}

  // Starts a coordinator, in place of any that is running. Its first round is one interval away.
  void Start();
  // Calls Start() with the new schedule, unless that equals the current one.
  void Reschedule(Schedule schedule);
  // Keeps versions for at least this long, whatever the schedule says. The placement leader runs
  // GC for all nodes, so its own flag must not remove what another node's keeps.
  void SetMinLifeTime(Duration life_time);
  const Schedule& schedule() const { return schedule_; }
  // No further round begins, and a running one fails at its next step.
  void Stop();
  // Resolves the abandoned locks in `ranges` ahead of the next round, even if GC is off. A call is
  // ignored while an earlier one is at work, and empty `ranges` end that work.
  void SweepLocks(std::vector<KeyRange> ranges);

 private:
  const Deps deps_;
  Schedule schedule_;
  Duration min_life_time_ = {};
  SeededRandom random_;  // Only the executor uses it. A round may outlive its coordinator.
  std::unique_ptr<client::GcCoordinator> coordinator_;  // Null before Start() and while GC is off.
  std::shared_ptr<client::LockSweeper> sweeper_;        // Only the executor uses it.
};

}  // namespace rutile::server
