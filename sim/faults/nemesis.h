#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "base/time.h"
#include "env/sim/sim_network.h"
#include "env/sim/world.h"
#include "sim/cluster/cluster.h"
#include "sim/faults/fault_script.h"
#include "sim/faults/membership_changer.h"
#include "sim/faults/overload.h"
#include "sim/faults/redundancy.h"
#include "sim/faults/topology.h"

namespace rutile::sim {

// Injects the faults of a script into a cluster, and restarts the nodes that go down.
//
// Network faults may overlap: each is kept as an Effect while it lasts, and the state of all links
// is recomputed whenever the set changes. The nemesis uses no randomness, so its behavior depends
// only on the script and on the cluster's state.
//
// Not thread-safe: used on the simulation thread.
class Nemesis {
 public:
  // `network` describes the links without faults. `world` and `cluster` must outlive the nemesis,
  // and no event may run after it is destroyed.
  Nemesis(World& world, Cluster& cluster, const LinkOptions& network, FaultScript script);

  // Sets a callback that receives each fault when it is injected, with kLeader resolved to a node.
  // It receives null when all faults have ended.
  void SetObserver(std::function<void(const TimedFault*)> observer) {
    observer_ = std::move(observer);
  }
  // Names the nodes that the seed has chosen for permanent faults. Such a node is spared while a
  // region needs it for a majority, unless the run also loses other nodes on request.
  void SetExpendable(const std::vector<std::size_t>& nodes) {
    expendable_ = {nodes.begin(), nodes.end()};
  }
  void Start();
  // Ends all faults permanently and restarts the nodes that are down. A fault that is already
  // armed, such as a pending power cut, may still occur. The nodes in `dead` are killed and stay
  // down.
  void Stop(const std::vector<std::size_t>& dead);

  // Returns how many faults of this kind have been injected.
  std::uint64_t count(Fault fault) const { return counts_[static_cast<std::size_t>(fault)]; }
  // Returns the nodes that need not come back, because they are permanently down or have a damaged
  // disk.
  const std::set<std::size_t>& lost() const { return lost_; }
  // Returns the object that performs the membership changes and leader transfers of the script.
  MembershipChanger& changer() { return changer_; }
  // Returns the object that changes labels and placement rules.
  Topology& topology() { return topology_; }
  // Returns the nodes that kWrongClock has hit so far.
  const std::set<std::size_t>& wrong_clocks() const { return wrong_clocks_; }
  // Cuts the power of `nodes`, and keeps them down until a later call no longer names them.
  void KeepDown(const std::set<std::size_t>& nodes);

 private:
  // A network fault that is in progress.
  struct Effect {
    TimedFault fault;
    bool is_on = true;  // False while a flapping link is up.
  };
  using Path = std::pair<std::size_t, std::size_t>;  // A directed link: sender and receiver.
  struct Node {
    Duration down_for = Milliseconds(100);  // The downtime after its next crash.
    std::optional<Duration> start_at = {};  // The restart time, set while it is down.
    std::int64_t crashes_left = 0;          // Power cuts left in the current crash loop.
    std::uint64_t changes = 0;              // Disk modifications before each of those power cuts.
    bool cannot_list = false;         // The first directory listing of the next process fails.
    std::int64_t clock_error_ms = 0;  // The sum of the kWrongClock faults in progress.
  };

  // Injects the fault, after finding the current leader if the fault targets it.
  void ResolveAndInject(const TimedFault& fault);
  // Returns whether `nodes` may be lost, in addition to those that already are.
  bool MayLose(std::set<std::size_t> nodes) const;
  void Inject(const TimedFault& fault);
  void InjectNetworkFault(const TimedFault& fault);
  void InjectProcessFault(const TimedFault& fault);
  void InjectClockFault(const TimedFault& fault);
  void InjectDiskFault(const TimedFault& fault);
  void InjectDiskError(const TimedFault& fault);
  void StopZone(const TimedFault& fault);
  void SetWrongClock(const TimedFault& fault);
  void AddClockError(std::size_t node, std::int64_t ms);
  void Clog(const TimedFault& fault);
  void Flap(std::uint64_t effect);
  void Transfer(const TimedFault& fault);
  void CutLinkAndRestart(const TimedFault& fault);
  void SlowDown(const TimedFault& fault, bool stop);
  void SlowDisk(const TimedFault& fault);
  void InjectLoadFault(const TimedFault& fault);
  // Activates a network fault and returns its id for EndEffect().
  std::uint64_t BeginEffect(const TimedFault& fault);
  void EndEffect(std::uint64_t effect);
  // Reconfigures all links according to the active effects.
  void ApplyEffects();
  void AddCuts(const TimedFault& fault, std::set<Path>* cuts) const;
  static void DegradeLink(const TimedFault& fault, LinkOptions* link);
  // Restarts the nodes whose downtime has passed. Reschedules itself periodically.
  void RestartDownNodes();
  void SetDowntime(std::size_t node, Duration span) { nodes_[node].down_for = span; }
  // Runs `task` after `delay`, unless Stop() is called first.
  void Schedule(Duration delay, Task task);

  World& world_;
  Cluster& cluster_;
  const LinkOptions network_;
  const FaultScript script_;
  std::function<void(const TimedFault*)> observer_;
  std::array<std::uint64_t, kFaultKinds.size()> counts_ = {};
  std::vector<Node> nodes_;
  std::map<std::uint64_t, Effect> effects_;
  std::uint64_t next_effect_ = 1;
  std::set<Path> cut_;   // Links that currently drop all messages.
  std::set<Path> held_;  // Links that currently hold back all messages.
  std::set<std::size_t> lost_;
  std::set<std::size_t> dead_;  // The subset of lost_ that is never restarted.
  std::set<std::size_t> expendable_;
  std::set<std::size_t> kept_down_;
  std::set<std::size_t> wrong_clocks_;
  Redundancy redundancy_{world_, cluster_};
  MembershipChanger changer_;
  Topology topology_{world_, cluster_};
  std::unique_ptr<Overload> overload_;  // The first fault that needs it creates it.
  bool stopped_ = false;
};

}  // namespace rutile::sim
