#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/diagnostics/problem.h"
#include "base/ids.h"
#include "base/time.h"

namespace rutile::node {

// A number of regions, with a few of their ids as examples.
struct RegionSample {
  static constexpr std::size_t kMaxIds = 10;

  std::uint64_t count = 0;
  std::vector<RegionId> ids = {};  // The lowest ones, sorted.

  void Add(RegionId region) { Add({.count = 1, .ids = {region}}); }
  // Adds regions that are not in this sample yet.
  void Add(const RegionSample& other);
  // Adds another node's view of what may be the same regions. The count is then a lower bound.
  void Merge(const RegionSample& other);

  friend bool operator==(const RegionSample&, const RegionSample&) = default;
};

// One kind of defect that a node has found in some regions.
struct Finding {
  // The numbers are sent between nodes.
  enum class Kind : std::uint8_t {
    kNoLeader = 0,    // The replica knows no leader.
    kStaleRoute = 1,  // The route and the replica disagree about the leader or the key range.
    kMissing = 2,     // The route has a voter on the store, but the store has no data for it.
    kPoisoned = 3,    // The replica has stopped after an internal error.
    kImpaired = 4,    // The replica's disk has lost entries that it had acknowledged.
    kBehind = 5,      // The replica does not answer its leader, or lags in replication or apply.
  };

  Kind kind = Kind::kNoLeader;
  StoreId store = {};  // The store of the replicas. Leaders also report on their followers.
  // The regions in which the defect has outlasted an ordinary election, split, merge or move. If
  // there are none, the defect is recent in all affected regions.
  RegionSample overdue = {};

  friend bool operator==(const Finding&, const Finding&) = default;
};

// Whether the other nodes can rely on a node. The numbers are sent between nodes.
enum class Readiness : std::uint8_t {
  kStarting = 0,  // The process has not been ready yet.
  kReady = 1,
  kNotReady = 2,
};

// What a node knows about its own health. It sends this to every other node once a second. The
// size does not depend on the number of regions. docs/internals/formats/health-report.md has the
// encoding.
struct HealthReport {
  static constexpr std::size_t kMaxProblems = 20;
  static constexpr std::size_t kMaxTextBytes = 2048;

  // A time in the life of one process.
  struct Stamp {
    std::uint64_t process = 0;  // A random number other than zero.
    Duration uptime = {};
    friend bool operator==(const Stamp&, const Stamp&) = default;
  };

  Stamp sent = {};
  // The stamp of the recipient's latest report that the sender has received. It proves that the
  // link works in both directions, and bounds this report's age without comparing clocks.
  Stamp echo = {};
  // The recipient's process that the sender knew when it began the survey behind `findings`.
  std::uint64_t surveyed_process = 0;
  Duration survey_idle = {};  // The time since the sender's survey last made progress.

  Readiness readiness = Readiness::kStarting;
  std::string not_ready_reason = {};
  std::vector<StoreId> unheard = {};  // The stores from which the sender receives nothing.
  std::vector<Finding> findings = {};
  std::vector<Problem> problems = {};  // The problems that the sender's components report.

  friend bool operator==(const HealthReport&, const HealthReport&) = default;
};

// Encodes `report`, keeping only its kMaxProblems most severe problems.
std::string Encode(const HealthReport& report);
// Returns nothing for malformed bytes. Strings are made printable and limited to kMaxTextBytes.
std::optional<HealthReport> DecodeHealthReport(std::string_view bytes);

}  // namespace rutile::node
