#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/random.h"
#include "base/status.h"
#include "base/time.h"

namespace rutile::sim {

// The kinds of faults that can be injected into a cluster. docs/internals/simulation.md describes
// each under its name in kFaultKinds. The enumerators must be in the same order as that table.
enum class Fault : std::uint8_t {
  // Network faults.
  kLoss,
  kDelay,
  kDuplicate,
  kLateDuplicate,  // Every message arrives a second time, much later.
  kReorder,
  kIsolate,
  kPartition,
  kOneWay,  // The node cannot receive, or cannot send.
  kBridge,  // Two groups of nodes are connected only through one node.
  kRing,    // Each node reaches only its neighbors.
  kFlap,    // One link goes down and up repeatedly.
  kClog,    // Messages to several nodes are held back and then delivered in a burst.
  kStale,   // Messages to and from a process arrive after it was killed and restarted.
  // Process and machine faults, and administrative operations.
  kKill,
  kRestart,            // Several processes are killed together and restart quickly.
  kCutLinkAndRestart,  // The leader loses its link to a neighbor, then all other nodes restart.
  kPause,
  kSlow,  // One executor is slow.
  kStop,  // One executor is paused.
  kCrashLoop,
  kBlackout,  // All nodes lose power at the same time.
  kTransfer,  // A leader transfer.
  kMembers,   // A membership change.
  // Clock faults.
  kWallJump,
  kDrift,
  kFreeze,   // The clock stops.
  kSuspend,  // The node is paused for longer than a lease while its wall clock jumps.
  // Site faults. AddSiteFaults() draws them.
  kCutLink,
  kSlowLink,
  kZoneOutage,
  kWrongClock,  // The wall clock is off by seconds to years.
  kRelabel,
  kRule,  // A bundle of placement rules is set or deleted.
  // Load faults. AddLoadFaults() draws them.
  kWriteStall,  // The engine is behind.
  kOverload,    // A client sends far more than usual.
  // Disk faults. They must come last: AddDiskFaults() selects them by position.
  kPowerCut,
  kWriteError,
  kSyncError,
  kReadError,
  kBitRot,
  kDiskFull,
  kDiskSlow,
  kDiskStall,
  kDiskLost,
  kNoDescriptors,
  kBadBlock,
};

constexpr bool IsSiteFault(Fault fault) {
  return fault >= Fault::kCutLink && fault <= Fault::kRule;
}

// Describes one kind of fault and its syntax in a script.
struct FaultKind {
  Fault fault;
  std::string_view name;
  // The names of the parameters TimedFault::first and TimedFault::second. An empty name means that
  // the parameter is unused.
  std::string_view first = {};
  std::string_view second = {};
  // Whether the fault damages the disk permanently. Such faults are injected only into
  // FaultScriptOptions::expendable nodes.
  bool is_permanent = false;
};

inline constexpr std::array<FaultKind, 46> kFaultKinds = {{
    {Fault::kLoss, "loss", "per-million"},
    {Fault::kDelay, "delay", "per-million", "tail-us"},
    {Fault::kDuplicate, "duplicate", "per-million"},
    {Fault::kLateDuplicate, "echo", "late-ms"},
    {Fault::kReorder, "reorder", "spread-us"},
    {Fault::kIsolate, "isolate"},
    {Fault::kPartition, "halves", "mask"},
    {Fault::kOneWay, "one-way", "deaf"},
    {Fault::kBridge, "bridge", "mask"},
    {Fault::kRing, "ring"},
    {Fault::kFlap, "flap", "period-us"},
    {Fault::kClog, "clog", "mask"},
    {Fault::kStale, "stale"},
    {Fault::kKill, "kill"},
    {Fault::kRestart, "restart", "mask", "down-ms"},
    {Fault::kCutLinkAndRestart, "estrange", "after-ms", "down-ms"},
    {Fault::kPause, "pause"},
    {Fault::kSlow, "slow", "executor", "task-us"},
    {Fault::kStop, "stop", "executor"},
    {Fault::kCrashLoop, "crash-loop", "depth", "changes"},
    {Fault::kBlackout, "blackout", "changes"},
    {Fault::kTransfer, "transfer", "to", "deaf-us"},
    {Fault::kMembers, "members", "choice"},
    {Fault::kWallJump, "wall-jump", "ms"},
    {Fault::kDrift, "drift", "ppm"},
    {Fault::kFreeze, "freeze", "monotonic"},
    {Fault::kSuspend, "leap", "ms"},
    {Fault::kCutLink, "cut-link", "to", "both"},
    {Fault::kSlowLink, "slow-link", "mask", "bytes-per-second"},
    {Fault::kZoneOutage, "zone-outage", "how"},
    {Fault::kWrongClock, "wrong-clock", "ms", "restart"},
    {Fault::kRelabel, "relabel", "zone"},
    {Fault::kRule, "rule", "choice"},
    {Fault::kWriteStall, "write-stall", "headroom"},
    {Fault::kOverload, "overload", "requests"},
    {Fault::kPowerCut, "power-cut", "changes"},
    {Fault::kWriteError, "write-error", "count"},
    {Fault::kSyncError, "sync-error"},
    {Fault::kReadError, "read-error"},
    {Fault::kBitRot, "bit-rot", "file", "bit", true},
    {Fault::kDiskFull, "disk-full", "room"},
    {Fault::kDiskSlow, "disk-slow", "factor", "operation"},
    {Fault::kDiskStall, "disk-stall"},
    {Fault::kDiskLost, "disk-lost", "", "", true},
    {Fault::kNoDescriptors, "no-descriptors"},
    {Fault::kBadBlock, "bad-block", "record", "", true},
}};

const FaultKind& KindOf(Fault fault);
inline std::string_view ToString(Fault fault) { return KindOf(fault).name; }
// Returns null if no fault has this name.
const FaultKind* FindFault(std::string_view name);

// One fault and the time at which it is injected. Faults do not depend on each other, so any of
// them can be removed from a script.
struct TimedFault {
  // A value of `node` that stands for the leader of the first user region at the time of the fault.
  static constexpr std::size_t kLeader = SIZE_MAX;

  Duration at = {};  // Since the start of the simulation, in whole microseconds.
  Fault fault = Fault::kKill;
  std::size_t node = 0;
  // How long the fault lasts or the process stays down, in whole microseconds.
  Duration span = {};
  // The parameters of the fault. Their meaning depends on its kind; see kFaultKinds.
  std::int64_t first = 0;
  std::int64_t second = 0;

  friend bool operator==(const TimedFault&, const TimedFault&) = default;
};

// All faults of one run, sorted by time.
using FaultScript = std::vector<TimedFault>;

// The parameters from which a random fault script is generated.
struct FaultScriptOptions {
  // A kind of fault and its relative probability.
  struct Weighted {
    Fault fault = {};
    std::uint32_t weight = 1;
  };
  std::vector<Weighted> faults = {};
  Duration mean_interval = Milliseconds(800);  // The mean time between two faults.
  Duration max_span = Seconds(3);
  // Bounds the drift of each monotonic clock, so the rates of two nodes differ by less than twice
  // this value. Leases rely on such a bound.
  std::int64_t max_drift_ppm = 10'000;
  // Whether monotonic clocks may stop too. Lease reads are unsafe if they do.
  bool freeze_monotonic = false;
  // The minority of nodes that permanent faults may hit.
  std::vector<std::size_t> expendable = {};
  // The number of additional membership changes and leader transfers in the user regions. The first
  // is a membership change and the second a leader transfer.
  std::size_t reconfigurations = 0;
  // The number of additional transient disk faults, for runs that must contain some.
  std::size_t disk_faults = 0;
  // The number of additional faults in which a node runs out of file descriptors.
  std::size_t descriptor_faults = 0;
  std::size_t load_faults = 0;  // The number of write stalls and overloads.
  // The number of additional bad blocks. They are on one node, or else on any.
  std::size_t bad_blocks = 0;
  bool spreads_bad_blocks = false;
  // The number of site faults of each kind.
  std::size_t cut_links = 0;
  std::size_t slow_links = 0;
  std::size_t zone_outages = 0;
  std::size_t wrong_clocks = 0;
  std::size_t relabelings = 0;
  std::size_t rule_changes = 0;
};

// Generates random faults for the first `time` of a run on a cluster of `nodes` nodes.
FaultScript DrawFaults(Random& random, const FaultScriptOptions& options, std::size_t nodes,
                       Duration time);

// Adds `options.reconfigurations` membership changes and leader transfers to the script. The caller
// gives each Add* function its own generator, so that it does not change the other faults.
void AddReconfigurations(Random& random, const FaultScriptOptions& options, std::size_t nodes,
                         Duration time, FaultScript* script);
// Adds `options.disk_faults` transient disk faults to the script.
void AddDiskFaults(Random& random, const FaultScriptOptions& options, std::size_t nodes,
                   Duration time, FaultScript* script);
// Adds `options.descriptor_faults` faults of kind kNoDescriptors to the script.
void AddDescriptorFaults(Random& random, const FaultScriptOptions& options, std::size_t nodes,
                         Duration time, FaultScript* script);
// Adds `options.load_faults` write stalls and overloads to the script.
void AddLoadFaults(Random& random, const FaultScriptOptions& options, std::size_t nodes,
                   Duration time, FaultScript* script);
// Adds `options.bad_blocks` faults of kind kBadBlock to the script.
void AddBadBlocks(Random& random, const FaultScriptOptions& options, std::size_t nodes,
                  Duration time, FaultScript* script);
// Adds the site faults that `options` counts. Wrong clocks hit a minority of the `founders`, which
// remains one if another founder leaves.
void AddSiteFaults(Random& random, const FaultScriptOptions& options, std::size_t nodes,
                   std::size_t founders, Duration time, FaultScript* script);
// Repeats the script's first bad block on a second node within two seconds, unless other faults
// damage a disk permanently. Each region of three voters then still has an intact replica.
void AddSecondBadBlock(Random& random, std::size_t nodes, FaultScript* script);

// Formats a fault as a line that ParseFault() accepts, with times in seconds. Examples:
//   1.250000 kill n2 for 0.300000
//   3.000000 slow leader for 1.000000 executor=2 task-us=500
std::string ToString(const TimedFault& fault);
// Parses one line of a script for a cluster of `nodes` nodes. On a syntax error, it returns
// kInvalidArgument with a message that says what was expected.
Result<TimedFault> ParseFault(std::string_view line, std::size_t nodes);

}  // namespace rutile::sim
