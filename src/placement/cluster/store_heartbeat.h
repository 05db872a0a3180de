#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/ids.h"
#include "placement/cluster/cluster_version.h"
#include "placement/cluster/labels.h"
#include "store/disk/disk_condition.h"

namespace rutile::placement {

// The load that keeps one CPU busy, in simple requests per second.
inline constexpr std::uint32_t kRequestsPerCpu = 20'000;

// The client traffic and latency of a node.
struct NodeLoad {
  std::uint64_t requests_per_second = 0;
  // The p99 time until a write that the node leads is durable on a quorum. It is zero if there were
  // no writes.
  std::uint64_t write_p99_us = 0;
  std::uint64_t read_p99_us = 0;

  friend bool operator==(const NodeLoad&, const NodeLoad&) = default;
};

// The constant facts about a node's process. They are empty for a node of an earlier release, and
// until the node has opened its ports.
struct ProcessInfo {
  std::uint64_t started_ms = 0;  // In ms since the Unix epoch.
  std::string commit = {};       // The Git commit that its binary was built from, if that is known.
  // The host:port that serves /config with the same encryption as the client port. PD calls this
  // the store's status address.
  std::string config_address = {};
  std::uint64_t disk_mib = 0;  // The capacity of the file system that holds its data.
  std::string version = {};    // Its release of Rutile. StoreInfo has the version that TiDB reads.
  // The directory of its binary.
  std::string deploy_path = {};

  friend bool operator==(const ProcessInfo&, const ProcessInfo&) = default;
};

// Lets a starting node tell how old the times in a heartbeat are. A heartbeat without the cluster
// time is answered at once, and the answer echoes it.
struct HeartbeatTiming {
  // Identifies the heartbeat that another one answers.
  struct Echo {
    std::uint64_t process = 0;
    std::uint64_t monotonic_ms = 0;
    friend bool operator==(const Echo&, const Echo&) = default;
  };

  // The sender's monotonic clock. Earlier releases send neither this nor echoes.
  std::optional<std::uint64_t> monotonic_ms = {};
  std::optional<Echo> echo = {};

  friend bool operator==(const HeartbeatTiming&, const HeartbeatTiming&) = default;
};

// The settings of a node that affect what other nodes do.
struct ReportedSettings {
  bool is_encrypted = false;     // Its data directory is encrypted.
  std::uint64_t gc_life_ms = 0;  // It is zero if the node runs no GC.

  friend bool operator==(const ReportedSettings&, const ReportedSettings&) = default;
};

// What a node does that earlier releases of the same cluster version do not.
struct NodeAbilities {
  bool reports_health = false;
  // It can decode an operator step that carries the placement leader's term. Others drop such a
  // step.
  bool accepts_fenced_steps = false;

  friend bool operator==(const NodeAbilities&, const NodeAbilities&) = default;
};

// The status that a node sends to all nodes once a second, along with its region report. It is not
// persisted. The encoded fields are tagged, so a receiver skips those that it does not know.
struct StoreHeartbeat {
  // The first byte of the encoded message, which distinguishes it from the others on its channel.
  static constexpr std::uint8_t kFormat = 2;

  // The cluster time according to the placement leader of `term`.
  struct LeaderTime {
    Term term = {};
    std::uint64_t ms = 0;
    friend bool operator==(const LeaderTime&, const LeaderTime&) = default;
  };

  StoreId store = {};
  std::string status_address = {};  // The host:port of the HTTP status port, if there is one.
  std::uint64_t wall_ms = 0;        // The machine's wall clock, in ms since the Unix epoch.
  std::optional<LeaderTime> leader_time = {};  // Only the placement leader sets it.
  // The highest cluster version that the node supports.
  std::uint64_t cluster_version = cluster_version::kFirst;
  // Differs for each process of the node, so that receivers can detect a restart and send it all
  // routes again. It is zero if the sender does not report it.
  std::uint64_t process = 0;
  NodeAbilities abilities = {};
  std::uint64_t free_mib = 0;  // The free space on its disk.
  Labels labels = {};          // The configured ones. StoreStatus has those in effect.
  NodeLoad load = {};
  bool is_slow = false;      // Writes wait unusually long for its Raft log.
  bool was_slow = false;     // It is joining, or its log was slow; see store::SlowLogProbation.
  bool is_stopping = false;  // It is shutting down, so it evicts its leaders and accepts none.
  // The number of its voters and learners in user regions. It is absent if the sender does not
  // report it.
  std::optional<std::uint64_t> replicas = {};
  ReportedSettings settings = {};
  store::DiskCondition disk = store::DiskCondition::kHealthy;
  std::uint64_t disk_blocked_seconds = 0;  // How long IsBlocked(disk) has been true.
  // This process has found transactional keys in its engine. Only nodes with API V1 report it.
  bool has_transactional_keys = false;
  ProcessInfo process_info = {};
  // The node's copy of the cluster time. It is zero until that is established, and in earlier
  // releases.
  std::uint64_t cluster_ms = 0;
  HeartbeatTiming timing = {};
  std::uint64_t fence_revision = 0;  // That of the write fences which the node has applied.

  // Returns the address that PD reports as the store's status address.
  const std::string& config_address() const {
    return process_info.config_address.empty() ? status_address : process_info.config_address;
  }

  friend bool operator==(const StoreHeartbeat&, const StoreHeartbeat&) = default;
};

std::string Encode(const StoreHeartbeat& heartbeat);
// Returns nullopt if `bytes` is another kind of message or is malformed.
std::optional<StoreHeartbeat> DecodeStoreHeartbeat(std::string_view bytes);

}  // namespace rutile::placement
