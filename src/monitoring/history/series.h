#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>

namespace rutile::monitoring {

// The time series that each node records. Samples store their values in this order, so a new series
// goes at the end, and none is ever removed.
enum class Series : std::uint8_t {
  kReads,
  kWrites,
  kQueries,
  kErrors,
  kRegionErrors,
  kBusyErrors,
  kConflicts,
  kDeadlocks,
  kLogSyncs,
  kElections,
  kLeaderChanges,
  kReadP50,
  kReadP99,
  kWriteP50,
  kWriteP99,
  kQueryP99,
  kLogSyncP50,
  kLogSyncP99,
  kCommitP99,
  kApplyP99,
  kLockWaitP99,
  kMemory,
  kDiskFree,
  kEngineSize,
  kCompactionDebt,
  kLogBytes,
  kCpu,
  kEngineStall,
  kLeaders,
  kReplicas,
  kLockWaiters,
  kDisconnectedPeers,
  kUnavailableRegions,
  kUnderReplicatedRegions,
};

struct SeriesInfo {
  Series id = {};
  std::string_view name = {};
  std::string_view unit = {};
  std::string_view title = {};

  // Returns whether several values combine into their maximum, so that a spike stays visible in a
  // long span. Otherwise they combine into their mean.
  constexpr bool keeps_peaks() const { return name.ends_with("_p99"); }
};

// Describes all series, in their order.
inline constexpr auto kAllSeries = std::to_array<SeriesInfo>({
    {Series::kReads, "reads", "per_second", "Reads"},
    {Series::kWrites, "writes", "per_second", "Writes"},
    {Series::kQueries, "queries", "per_second", "Coprocessor requests"},
    {Series::kErrors, "errors", "per_second", "Failed requests"},
    {Series::kRegionErrors, "region_errors", "per_second", "Region errors"},
    {Series::kBusyErrors, "busy_errors", "per_second", "Requests rejected as busy"},
    {Series::kConflicts, "conflicts", "per_second", "Transaction conflicts"},
    {Series::kDeadlocks, "deadlocks", "per_second", "Deadlocks"},
    {Series::kLogSyncs, "log_syncs", "per_second", "Raft log syncs"},
    {Series::kElections, "elections", "per_second", "Elections"},
    {Series::kLeaderChanges, "leader_changes", "per_second", "Leader changes"},
    {Series::kReadP50, "read_p50", "seconds", "Read latency, median"},
    {Series::kReadP99, "read_p99", "seconds", "Read latency, p99"},
    {Series::kWriteP50, "write_p50", "seconds", "Write latency, median"},
    {Series::kWriteP99, "write_p99", "seconds", "Write latency, p99"},
    {Series::kQueryP99, "query_p99", "seconds", "Coprocessor latency, p99"},
    {Series::kLogSyncP50, "log_sync_p50", "seconds", "Raft log sync, median"},
    {Series::kLogSyncP99, "log_sync_p99", "seconds", "Raft log sync, p99"},
    {Series::kCommitP99, "commit_p99", "seconds", "Raft commit, p99"},
    {Series::kApplyP99, "apply_p99", "seconds", "Apply, p99"},
    {Series::kLockWaitP99, "lock_wait_p99", "seconds", "Lock wait, p99"},
    {Series::kMemory, "memory", "bytes", "Memory"},
    {Series::kDiskFree, "disk_free", "bytes", "Free disk space"},
    {Series::kEngineSize, "engine_size", "bytes", "Size of the SSTs"},
    {Series::kCompactionDebt, "compaction_debt", "bytes", "Compaction debt"},
    {Series::kLogBytes, "log_bytes", "bytes_per_second", "Raft log throughput"},
    {Series::kCpu, "cpu", "ratio", "CPU"},
    {Series::kEngineStall, "engine_stall", "ratio", "Engine write stalls"},
    {Series::kLeaders, "leaders", "count", "Leaders"},
    {Series::kReplicas, "replicas", "count", "Replicas"},
    {Series::kLockWaiters, "lock_waiters", "count", "Requests waiting for locks"},
    {Series::kDisconnectedPeers, "disconnected_peers", "count", "Disconnected peers"},
    {Series::kUnavailableRegions, "unavailable_regions", "count", "Unavailable regions"},
    {Series::kUnderReplicatedRegions, "under_replicated_regions", "count",
     "Under-replicated regions"},
});

// A disk whose median log sync takes this long is slow, whatever the other disks do.
inline constexpr double kSlowLogSyncSeconds = 0.1;

constexpr std::size_t IndexOf(Series series) { return static_cast<std::size_t>(series); }
constexpr const SeriesInfo& InfoOf(Series series) { return kAllSeries[IndexOf(series)]; }

}  // namespace rutile::monitoring
