#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "base/time.h"
#include "sim/checkers/health_checker.h"
#include "sim/checkers/monitor.h"
#include "sim/cluster/cluster.h"
#include "sim/faults/compactions.h"
#include "sim/faults/nemesis.h"
#include "sim/faults/splits.h"
#include "sim/faults/turnover.h"
#include "sim/options.h"
#include "sim/workloads/feed_workload.h"
#include "sim/workloads/gc_workload.h"
#include "sim/workloads/sql_workload.h"
#include "sim/workloads/time_workload.h"
#include "sim/workloads/transaction_records.h"
#include "sim/workloads/transaction_workload.h"
#include "sim/workloads/workload.h"

namespace rutile::sim {

class CoreOracle;
class ObserverList;
class Simulation;

// Observes a running simulation. Checkers, traces, coverage and timelines are observers. An
// observer must not change the run: it must not schedule events, draw from the world's random
// generator or consume simulated time. All calls come from the thread that runs the simulation.
class SimulationObserver {
 public:
  virtual ~SimulationObserver() = default;
  // Called when the cluster exists, before any event has run.
  virtual void OnBegin(Simulation&) {}
  // Returns an observer for the Raft cores of `group` on `node`, or null. It is called once, when
  // the first core of this peer is created. The result must live as long as this observer.
  virtual raft::Observer* WatchCore(Simulation&, std::size_t /*node*/, RegionId /*group*/,
                                    PeerId /*peer*/) {
    return nullptr;
  }
  // Called after each event, about a million times in a run, so it must be fast.
  virtual void OnEvent(Simulation&) {}
  // Called when a fault is injected, and with null when all faults have ended.
  virtual void OnFault(Simulation&, const TimedFault*) {}
  // Called at the end of the run, while all nodes still exist. Report problems with
  // Simulation::ReportViolation().
  virtual void OnEnd(Simulation&) {}
};

// The verdict and the statistics of one run.
struct SimulationOutcome {
  std::vector<std::string> violations = {};  // Empty if the run passed.
  std::uint64_t trace_hash = 0;              // A hash of all events.
  std::uint64_t state_hash = 0;              // A hash of the engines' contents at the end.
  std::uint64_t events = 0;
  std::uint64_t calls = 0;       // Register operations that got a response.
  std::uint64_t timestamps = 0;  // TSO requests that got a response.
  TransactionWorkload::Counts transactions = {};
  SqlWorkload::Counts sql = {};
  FeedWorkload::Counts feeds = {};
  Drills::Counts drills = {};
  std::uint64_t ttl_reads = 0;       // Reads of keys with a TTL that got a response.
  std::uint64_t safe_points = 0;     // How often the GC safe point was advanced.
  std::uint64_t states = 0;          // Distinct replica states that were compared.
  std::uint64_t boots = 0;           // Process starts, on all nodes.
  std::uint64_t member_changes = 0;  // Membership changes applied in the first user region.
  std::uint64_t transfers = 0;       // Successful leader transfers of that region.
  // The number of injected faults of each kind, in the order of kFaultKinds.
  std::vector<std::uint64_t> faults = {};
  Duration simulated = {};         // The simulated duration of the whole run.
  Duration service = {};           // From the end of the faults until clients were served.
  Duration settled = {};           // From the end of the faults until latency was normal.
  Duration recovery = {};          // From the end of the faults until replicas converged.
  std::uint64_t facts = 0;         // Assertions about Raft cores that the oracle checked.
  std::uint64_t trace_events = 0;  // Raft core events replayed against the rules of Raft.
  std::uint64_t set_elements = 0;  // Acknowledged writes to write-once keys.
  Duration slowest_normal = {};    // The highest latency in the last measurement window.
  // How often the run hit each Probe in the binary, including those with no hits.
  std::map<std::string, std::uint64_t> probes = {};
};

// One deterministic simulation run. It owns the simulated world, a cluster in it, the client
// workloads, the fault injectors and the checkers.
//
// A run has two phases. In the fault phase the nemesis plays the fault script, and only safety is
// checked. In the recovery phase all faults have ended, and the cluster must serve clients again
// and converge within time limits. Drills then test its layout and its promises. Finally, the
// clients' histories and the stored data are checked.
//
// Not thread-safe: everything runs on the thread that calls Run().
class Simulation {
 public:
  Simulation(std::uint64_t seed, SimulationOptions options);
  ~Simulation();
  Simulation(const Simulation&) = delete;
  Simulation& operator=(const Simulation&) = delete;

  // Adds an observer. Must be called before Run(). Observers are called in the order in which they
  // were added.
  void Observe(std::unique_ptr<SimulationObserver> observer);
  // Runs the simulation to its end. The outcome depends only on the seed and the options. Must be
  // called at most once.
  SimulationOutcome Run();

  // Records a violation, which fails the run. It may be called at any time; only the first 50 are
  // kept. `what` must be a single line.
  void ReportViolation(const std::string& what);
  bool has_violations() const { return !violations().empty(); }
  const std::vector<std::string>& violations() const { return outcome_.violations; }

  std::uint64_t seed() const { return seed_; }
  const SimulationOptions& options() const { return options_; }
  World& world() { return world_; }
  Cluster& cluster() { return cluster_; }
  Nemesis& nemesis() { return nemesis_; }
  Monitor& monitor() { return monitor_; }
  RegisterWorkload& registers() { return registers_; }
  TimestampWorkload& timestamps() { return timestamps_; }
  TransactionWorkload& transactions() { return transactions_; }

 private:
  raft::Observer* WatchCore(std::size_t node, RegionId group, PeerId peer);
  bool HasFailed() const;
  void RunFaultPhase();
  void RunRecoveryPhase();
  void AwaitNormalLatency();
  void AwaitReconfiguration();
  void AwaitAgreement();
  void AwaitFeeds(const char* failure);
  void DeleteUnsatisfiableRules();
  void RunDrills(Drills& drills);
  void AwaitHealth();
  bool IsGcDone();
  // Returns which operations, of clients or in the background, are not finished, or null.
  const char* DescribeUnfinished();
  // Returns the nodes that need not be up at the end: those that are lost or not in the cluster.
  std::set<std::size_t> AbsentNodes() const;
  // A replica of a user region, with a snapshot of its node's engine.
  struct HeldReplica {
    std::size_t node = 0;
    std::shared_ptr<const store::Region> region;
    std::shared_ptr<const engine::Snapshot> snapshot;
  };
  std::vector<HeldReplica> HeldReplicas();
  void CheckAcknowledgedWrites();
  void CheckTransactions();
  void CheckFeeds();
  void Finish();

  const std::uint64_t seed_;
  const SimulationOptions options_;
  World world_;
  Cluster cluster_;
  Monitor monitor_;
  HealthChecker health_{world_, cluster_};
  RegisterWorkload registers_;
  TimestampWorkload timestamps_;
  TransactionWorkload transactions_;
  std::unique_ptr<SqlWorkload> sql_;     // Null unless the options ask for SQL clients.
  std::unique_ptr<FeedWorkload> feeds_;  // Null unless the options ask for consumers.
  TransactionRecords records_;
  GcWorkload gc_;
  Compactions compactions_;
  Splits splits_;
  Turnover turnover_;
  Nemesis nemesis_;
  TimeWorkload time_{world_, cluster_, nemesis_.wrong_clocks()};
  std::vector<std::unique_ptr<SimulationObserver>> observers_;
  const CoreOracle* oracle_ = nullptr;  // Points to an element of observers_.
  std::map<std::tuple<std::size_t, RegionId, PeerId>, std::unique_ptr<ObserverList>>
      core_observers_;
  SimulationOutcome outcome_;
};

// Runs one simulation to its end. The outcome depends only on the arguments.
SimulationOutcome Simulate(std::uint64_t seed, const SimulationOptions& options);

}  // namespace rutile::sim
