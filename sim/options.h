#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "base/time.h"
#include "sim/cluster/cluster.h"
#include "sim/faults/compactions.h"
#include "sim/faults/drills.h"
#include "sim/faults/fault_script.h"
#include "sim/faults/splits.h"
#include "sim/faults/turnover.h"
#include "sim/workloads/feed_workload.h"
#include "sim/workloads/gc_workload.h"
#include "sim/workloads/transaction_workload.h"
#include "sim/workloads/workload.h"

namespace rutile::sim {

class SimulationObserver;
struct TraceEvent;

// How long the followers of a real node delay apply; see server::ServerOptions.
inline constexpr Duration kProductionApplyDelay = Milliseconds(200);

// Everything that a run depends on besides its seed.
struct SimulationOptions {
  Cluster::Options cluster = {};
  RegisterWorkload::Options registers = {};
  TimestampWorkload::Options timestamps = {};
  TransactionWorkload::Options transactions = {};
  // The number of clients in SqlWorkload. They need `transactions.keys_are_rows`.
  std::size_t sql_clients = 0;
  FeedWorkload::Options feeds = {};
  GcWorkload::Options gc = {};
  Compactions::Options compactions = {};
  Splits::Options splits = {};
  Turnover::Options turnover = {};
  Drills::Options drills = {};
  FaultScriptOptions faults = {};          // The fault script is generated from these and the seed.
  std::optional<FaultScript> script = {};  // If set, it replaces the generated script.
  // The length of the first phase, in which faults are injected and only safety is checked.
  Duration faulty_time = Seconds(20);
  // The percentage of RUTILE_BUGGIFY points that are enabled during the first phase.
  std::uint64_t buggify_percent = 0;
  // In the second phase all faults have ended and liveness is checked, within the time limits
  // below. These nodes, a minority, stay down during that phase.
  std::vector<std::size_t> dead = {};
  // The time limit for clients to be served again.
  Duration availability_limit = Seconds(120);
  // The time limit for all replicas to converge. It is generous because a new replica needs a
  // quarter of an hour for 30,000 entries if each message carries one entry, only one message is in
  // flight, and disks are slow.
  Duration convergence_limit = Seconds(1800);
  // The time limit for request latency to return to normal.
  Duration latency_limit = Seconds(60);
  // The time limit for one more membership change and one more leader transfer to take effect.
  Duration reconfiguration_limit = Seconds(1200);
  // Receives every event of every Raft core; see TraceEvent.
  std::function<void(const TraceEvent&)> trace = {};
  // Factories of additional observers. Every run with these options calls each of them once.
  std::vector<std::function<std::unique_ptr<SimulationObserver>()>> observers = {};
};

// Draws a run's options from its seed. This is swarm testing: each run has a different subset of
// the faults, and different limits and speeds. `log` receives the log lines of all nodes.
SimulationOptions DrawOptions(std::uint64_t seed,
                              std::function<void(const std::string&)> log = nullptr);
// Returns a one-line summary of the options.
std::string Describe(const SimulationOptions& options);

// An option that can be set by name to an integer, overriding the value drawn from the seed.
struct NamedOption {
  std::string_view name;
  std::string_view description;
  std::int64_t simplest;  // The value that makes a run easiest to understand; see Minimize().
  std::int64_t (*get)(const SimulationOptions&);
  void (*set)(SimulationOptions*, std::int64_t);
};
const std::vector<NamedOption>& NamedOptions();
// Returns kInvalidArgument if the name is unknown or the value is out of range.
Status SetOption(std::string_view name, std::int64_t value, SimulationOptions* options);

}  // namespace rutile::sim
