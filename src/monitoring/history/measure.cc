#include "monitoring/history/measure.h"

#include <algorithm>
#include <span>

namespace rutile::monitoring {
namespace {

// These are values of the label "type" of tikv_grpc_msg_duration_seconds. A transaction's commit
// and rollback are no writes of their own, and a lock request mostly waits for other transactions.
constexpr const char* kReadCalls[] = {"raw_get",         "raw_batch_get", "raw_scan",
                                      "raw_batch_scan",  "kv_get",        "kv_batch_get",
                                      "raw_get_key_ttl", "kv_scan"};
constexpr const char* kWriteCalls[] = {
    "raw_put",          "raw_batch_put",        "raw_delete",  "raw_batch_delete",
    "raw_delete_range", "raw_compare_and_swap", "kv_prewrite", "kv_flush"};

// The change of the metrics between two snapshots.
struct MetricChange {
  double Rate(std::string_view name, const Labels& labels = {}) const {
    return std::max(0.0, after.Sum(name, labels) - before.Sum(name, labels)) / seconds;
  }
  Distribution Observed(std::string_view name, const Labels& labels = {}) const {
    return after.Merged(name, labels).Since(before.Merged(name, labels));
  }
  Distribution Calls(std::span<const char* const> types) const {
    Distribution all;
    for (const char* type : types) {
      all.Merge(Observed("tikv_grpc_msg_duration_seconds", {{"type", type}}));
    }
    return all;
  }

  const MetricSnapshot& before;
  const MetricSnapshot& after;
  double seconds = 0;
};

void SetValue(Sample* sample, Series series, double value) {
  (*sample)[series] = static_cast<float>(value);
}

void SetQuantile(Sample* sample, Series series, const Distribution& values, double q) {
  if (values.count > 0) SetValue(sample, series, values.Quantile(q));
}

void MeasureRequests(const MetricChange& change, Sample* out) {
  const Distribution reads = change.Calls(kReadCalls), writes = change.Calls(kWriteCalls);
  const Distribution queries = change.Observed("tikv_coprocessor_request_duration_seconds");
  SetValue(out, Series::kReads, static_cast<double>(reads.count) / change.seconds);
  SetValue(out, Series::kWrites, static_cast<double>(writes.count) / change.seconds);
  SetValue(out, Series::kQueries, static_cast<double>(queries.count) / change.seconds);
  SetQuantile(out, Series::kReadP50, reads, 0.5);
  SetQuantile(out, Series::kReadP99, reads, 0.99);
  SetQuantile(out, Series::kWriteP50, writes, 0.5);
  SetQuantile(out, Series::kWriteP99, writes, 0.99);
  SetQuantile(out, Series::kQueryP99, queries, 0.99);
  SetQuantile(out, Series::kLockWaitP99,
              change.Observed("tikv_lock_manager_waiter_lifetime_duration"), 0.99);
  SetValue(out, Series::kErrors,
           change.Rate("tikv_grpc_msg_fail_total") +
               change.Rate("rutile_grpc_msg_errors_total", {{"error", "other"}}));
  SetValue(out, Series::kRegionErrors, change.Rate("rutile_region_errors_total"));
  SetValue(out, Series::kBusyErrors,
           change.Rate("rutile_region_errors_total", {{"kind", "server_is_busy"}}));
  SetValue(out, Series::kConflicts,
           change.Rate("rutile_key_errors_total", {{"kind", "write_conflict"}}) +
               change.Rate("rutile_key_errors_total", {{"kind", "locked"}}));
  SetValue(out, Series::kDeadlocks, change.Rate("rutile_key_errors_total", {{"kind", "deadlock"}}));
}

void MeasureReplication(const MetricChange& change, Sample* out) {
  const Distribution syncs = change.Observed("rutile_log_sync_seconds");
  SetValue(out, Series::kLogSyncs, static_cast<double>(syncs.count) / change.seconds);
  SetQuantile(out, Series::kLogSyncP50, syncs, 0.5);
  SetQuantile(out, Series::kLogSyncP99, syncs, 0.99);
  SetValue(out, Series::kLogBytes, change.Rate("rutile_log_bytes_total"));
  SetQuantile(out, Series::kCommitP99,
              change.Observed("tikv_raftstore_commit_log_duration_seconds"), 0.99);
  SetQuantile(out, Series::kApplyP99, change.Observed("tikv_raftstore_apply_log_duration_seconds"),
              0.99);
  const double elections = change.Rate("rutile_events_total", {{"kind", "election"}});
  SetValue(out, Series::kElections, elections);
  SetValue(out, Series::kLeaderChanges,
           elections + change.Rate("rutile_events_total", {{"kind", "transfer"}}));
}

void MeasureLevels(const MetricSnapshot& now, Sample* out) {
  constexpr double kDisconnectedSeconds = 2.5;  // Two heartbeats are missing by then.
  SetValue(out, Series::kMemory, now.Sum("process_resident_memory_bytes"));
  SetValue(out, Series::kDiskFree, now.Sum("rutile_disk_free_bytes"));
  SetValue(out, Series::kEngineSize, now.Sum("rutile_engine", {{"name", "table_file_bytes"}}));
  SetValue(out, Series::kCompactionDebt, now.Sum("tikv_engine_pending_compaction_bytes"));
  SetValue(out, Series::kLeaders, now.Sum("tikv_raftstore_region_count", {{"type", "leader"}}));
  SetValue(out, Series::kReplicas, now.Sum("tikv_raftstore_region_count", {{"type", "region"}}));
  SetValue(out, Series::kLockWaiters,
           now.Sum("tikv_lock_wait_queue_entries_gauge_vec", {{"type", "waiters"}}));
  SetValue(out, Series::kUnavailableRegions, now.Sum("rutile_regions_unavailable"));
  SetValue(out, Series::kUnderReplicatedRegions, now.Sum("rutile_regions_under_replicated"));
  double disconnected = 0;
  if (const auto peers = now.families().find("rutile_member_silent_seconds");
      peers != now.families().end()) {
    for (const auto& [labels, silence] : peers->second.series) {
      if (silence.value > kDisconnectedSeconds) ++disconnected;
    }
  }
  SetValue(out, Series::kDisconnectedPeers, disconnected);
}

}  // namespace

Sample MeasureSeries(const MetricSnapshot& before, const MetricSnapshot& after, Duration elapsed,
                     std::size_t cpus) {
  const MetricChange change{.before = before, .after = after, .seconds = ToSeconds(elapsed)};
  Sample sample;
  MeasureRequests(change, &sample);
  MeasureReplication(change, &sample);
  MeasureLevels(after, &sample);
  SetValue(&sample, Series::kCpu,
           std::min(1.0, change.Rate("process_cpu_seconds_total") / static_cast<double>(cpus)));
  // The stalls of concurrent writers add up.
  SetValue(&sample, Series::kEngineStall,
           std::min(1.0, change.Rate("tikv_engine_stall_micro_seconds") / 1e6));
  return sample;
}

}  // namespace rutile::monitoring
