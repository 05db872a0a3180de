#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/ids.h"
#include "node/status/health_status.h"

// What a node reports about itself. docs/reference/status.md describes the fields. Keys are in
// escaped form. A field that the node's release lacks has its default value.
namespace rutile::node {

// A store of the cluster, as the reporting node knows it.
struct ListedMember {
  StoreId store = {};
  std::string name = {};
  std::string address = {};
  std::string tikv_version = {};
  std::optional<std::string> rutile_version = {};  // The reporting node's release may lack it.
  std::string commit = {};
  std::uint64_t started_ms = 0;
  bool is_leaving = false;
  std::string status_address = {};
  std::optional<double> clock_off_by_seconds = {};
  std::optional<double> silent_seconds = {};
};

struct ListedPeer {
  PeerId peer = {};
  StoreId store = {};
  std::string role = {};  // See PeerRoleName().

  bool is_voter() const { return role == "voter"; }
  bool is_learner() const { return role == "learner"; }
};

// A follower's progress, as its leader sees it.
struct ListedFollower {
  PeerId peer = {};
  StoreId store = {};
  std::string state = {};  // It is "probe", "replicate" or "snapshot".
  Index match = {};
  Index next = {};
  std::uint64_t lag = 0;
  bool is_active = false;
  std::uint64_t inflight = 0;
};

struct ListedTerm {
  Index from = {};
  Term term = {};
};

struct ListedReplica {
  RegionId region = {};
  std::string kind = {};
  std::string start_key = {};
  std::string end_key = {};
  std::uint64_t conf_version = 0;
  std::uint64_t version = 0;
  PeerId peer = {};
  std::string role = {};  // The Raft role; see IsLeader().
  bool is_hibernated = false;
  PeerId leader = {};
  Term term = {};
  Index base = {};
  Index applied = {};
  Index durable = {};
  Index committed = {};
  Index last = {};
  std::vector<ListedTerm> terms = {};
  Index applying = {};
  Index submitted = {};
  Index first_in_memory = {};
  std::uint64_t log_bytes_in_memory = 0;
  std::uint64_t log_segments = 0;
  std::uint64_t waiting_writes = 0;
  std::uint64_t waiting_write_bytes = 0;
  std::uint64_t waiting_reads = 0;
  std::vector<ListedPeer> members = {};
  std::vector<ListedFollower> followers = {};
  std::optional<Index> impaired_until = {};
  std::optional<std::string> poisoned = {};
  std::optional<RegionId> frozen_for = {};  // The target of a pending merge.
};

inline bool IsLeader(const ListedReplica& replica) { return replica.role == "leader"; }

// What a brief status reports of the replicas that it does not list.
struct ReplicaTotals {
  std::uint64_t replicas = 0;
  std::uint64_t leaders = 0;
  std::uint64_t hibernated = 0;
  std::uint64_t log_bytes = 0;

  void Add(const ReplicaTotals& other);
  void Subtract(const ReplicaTotals& other);
};

struct ListedHotRange {
  RegionId region = {};
  std::string start_key = {};
  std::string end_key = {};
  double reads_per_second = 0;
  double writes_per_second = 0;
  double bytes_per_second = 0;
  double cpus = 0;
  std::optional<std::string> key = {};
  std::optional<double> key_requests_per_second = {};
};

struct DiskStatus {
  std::uint64_t free_bytes = 0;
  std::optional<std::string> refuses_growth = {};  // The reason.
  std::vector<std::string> damage = {};
};

struct GcStatus {
  std::uint64_t safe_point = 0;
  std::uint64_t waiting_regions = 0;
  std::uint64_t records_removed = 0;
  std::uint64_t records_scanned = 0;
  std::uint64_t records_filtered = 0;
  std::uint64_t regions_done = 0;
  std::uint64_t regions_skipped = 0;
  std::uint64_t regions_failed = 0;
};

struct UnsupportedCall {
  std::string protocol = {};
  std::string name = {};
  std::uint64_t count = 0;
};

// The newest period of which a backup location can restore any time, in seconds since the Unix
// epoch.
struct RestorableBackups {
  std::string location = {};
  std::uint64_t from_seconds = 0;
  std::uint64_t to_seconds = 0;
  bool has_gap = false;  // A log backup is running, but a gap keeps the period from growing.
};

// A job that the cluster runs.
struct ListedJob {
  std::string name = {};
  std::string kind = {};    // It is "backup" or "standby".
  std::string target = {};  // The location, or the primary's addresses.
  std::string state = {};   // It is "running", "waiting" for a node, "paused" or "promoting".
  std::string node = {};    // The one that runs it.
  std::string summary = {};
  std::vector<std::string> errors = {};
  std::uint64_t verified_seconds = 0;  // When its backups were last found intact.
  // The primary's time up to which a standby could be promoted. It is zero during the first copy.
  std::uint64_t checkpoint_ms = 0;
};

struct ListedFence {
  std::string name = {};
  std::string description = {};
  std::string keys = {};
};

// A serialized value that is only passed on.
struct OpaqueJson {
  std::string text = "{}";
};

struct NodeStatus {
  ClusterId cluster = {};
  StoreId store = {};
  std::string name = {};
  std::string api_version = {};
  double uptime_seconds = 0;
  std::optional<std::string> placement_leader = {};
  std::optional<HealthStatus> health = {};  // The earliest releases give no verdict.
  std::uint64_t cluster_version = 0;
  std::string cluster_version_held_by = {};
  bool is_cluster_version_on_hold = false;
  std::vector<ListedMember> members = {};
  std::vector<ListedReplica> replicas = {};
  std::optional<ReplicaTotals> unlisted = {};
  std::vector<ListedHotRange> hot = {};
  DiskStatus disk = {};
  GcStatus gc = {};
  OpaqueJson feeds = {};  // See FeedsJson().
  std::vector<std::string> warnings = {};
  std::vector<UnsupportedCall> unsupported_calls = {};
  NamedValues<std::uint64_t> engine = {};
  std::vector<RestorableBackups> backups = {};
  std::vector<ListedJob> jobs = {};
  std::vector<ListedFence> fences = {};
  std::uint64_t min_retention_seconds = 0;
};

}  // namespace rutile::node
