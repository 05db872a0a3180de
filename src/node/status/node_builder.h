#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/time.h"
#include "kv/gc/gc_worker.h"
#include "node/bootstrap/identity.h"
#include "node/status/node_status.h"
#include "placement/placement.h"
#include "schedule/load/hot_ranges.h"
#include "store/disk/disk_guard.h"
#include "store/replica/replica_status.h"

namespace rutile::node {

// Selects the replicas that a status lists. Listing 100,000 replicas takes seconds and 70 MB.
struct StatusScope {
  // If set, a node with many replicas lists only those that need attention.
  bool is_brief = false;
  RegionId region = {};  // This region is always listed.

  // Returns whether a node with this many replicas lists all of them.
  bool ListsAll(std::size_t replicas) const;
};

// Returns whether a brief status has a reason to list the replica.
bool NeedsAttention(const store::ReplicaStatus& replica);

ReplicaTotals TotalsOf(const store::ReplicaStatus& replica);

// The part of the status that comes from the process around the node. None of it makes the node
// unhealthy.
struct ProcessStatus {
  std::vector<UnsupportedCall> unsupported_calls = {};
  std::vector<std::string> warnings = {};  // Each says what is wrong and what to do.
  std::vector<ListedJob> jobs = {};
};

// The data from which BuildNodeStatus() builds the status of a node.
struct StatusInput {
  const Identity& identity;
  const placement::Placement& placement;
  const store::DiskGuard& disk;
  std::vector<std::string> damage = {};  // See store::Store::damage().
  std::vector<store::ReplicaStatus> replicas = {};
  ReplicaTotals idle = {};  // The replicas that are not in `replicas`. See BriefStatus.
  Duration uptime = {};
  // The engine's statistics, by name.
  std::vector<std::pair<std::string, std::uint64_t>> engine = {};
  kv::GcWorker::Totals gc = {};
  std::uint64_t filtered = 0;  // The number of MVCC records that the compaction filter dropped.
  std::vector<schedule::HotRange> hot = {};
  StatusScope scope = {};
  ProcessStatus process = {};
  HealthStatus health = {};
  std::string feeds_json = "{}";  // See FeedsJson().
};

// Returns the name of a peer's role in the status.
std::string_view PeerRoleName(store::PeerRole role);

NodeStatus BuildNodeStatus(const StatusInput& input);

}  // namespace rutile::node
