#include "status_port/node_metrics.h"

#include <sys/resource.h>
#include <unistd.h>

#include <cstdint>
#include <cstdio>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "env/posix/allocator.h"
#include "env/posix/cpu_limit.h"
#include "feed/feeds.h"
#include "node/admission_control.h"
#include "node/health/health_monitor.h"
#include "status_port/backup_metrics.h"
#include "status_port/feed_metrics.h"
#include "store/store.h"

namespace rutile::rpc {
namespace {

double CpuSeconds() {
  rusage usage = {};
  if (::getrusage(RUSAGE_SELF, &usage) != 0) return 0;
  const auto seconds = [](const timeval& time) {
    return static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_usec) / 1e6;
  };
  return seconds(usage.ru_utime) + seconds(usage.ru_stime);
}

void AddImports(const kv::Imports& imports, MetricSnapshot* metrics) {
  metrics->AddCounter("rutile_import_ingestions_total",
                      "Log entries with which the regions led by this node have ingested SSTs.",
                      imports.sst_ingestions());
  metrics->AddGauge("rutile_import_staged_bytes",
                    "Uncompressed size of the SSTs that wait on this node to be ingested.",
                    imports.waiting_sst_bytes());
}

void AddConsistencyCheck(const kv::ConsistencyChecker& checker, MetricSnapshot* metrics) {
  const kv::ConsistencyChecker::Totals totals = checker.totals();
  metrics->AddCounter(
      "rutile_compared_bytes_total",
      "Bytes that consistency checks of the regions led by this node found equal on all replicas.",
      totals.bytes);
  metrics->AddCounter("rutile_replica_differences_total",
                      "Consistency checks that found replicas with different data.",
                      totals.differences);
}

void AddGc(node::Node& node, MetricSnapshot* metrics) {
  const kv::GcWorker::Totals totals = node.gc().totals();
  metrics->AddGauge("tikv_gcworker_autogc_safe_point",
                    "The safe point up to which this node's GC worker removes old MVCC versions.",
                    totals.safe_point.value());
  metrics->AddGauge("rutile_garbage_waiting_regions",
                    "Regions led by this node that GC has not yet brought up to the safe point.",
                    totals.waiting);
  const auto count = [metrics](std::string_view name, std::string_view help, std::uint64_t value) {
    metrics->AddCounter(name, help, value);
  };
  count("rutile_garbage_records_removed_total",
        "Obsolete write records that this node's GC worker has removed.", totals.records);
  count("rutile_garbage_records_looked_at_total",
        "Write records that this node's GC worker has scanned.", totals.scanned);
  count("rutile_garbage_regions_total", "Region GC scans that ran to completion.", totals.regions);
  count("rutile_garbage_regions_spared_total",
        "Region GC scans that were skipped because few versions could have become obsolete since "
        "the last scan.",
        totals.skipped);
  count("rutile_garbage_records_filtered_total",
        "Write records that this node's GC compaction filter has dropped.",
        node.gc_filter().dropped());
  count("rutile_garbage_regions_given_up_total",
        "Region GC runs that failed and are retried, usually because the leader changed.",
        totals.failures);
}

void AddDisk(store::Store& store, MetricSnapshot* metrics) {
  const store::DiskGuard& disk = store.disk();
  metrics->AddGauge("rutile_disk_free_bytes", "Free space on the data disk, in bytes.",
                    disk.free_bytes());
  metrics->AddGauge("rutile_damaged_files", "Storage engine files that are corrupt or unreadable.",
                    store.damage().size());
  metrics->AddGauge("rutile_disk_refuses_growth",
                    "1 while writes that need disk space are rejected.",
                    disk.rejects_growth() ? 1 : 0);
}

void AddLongReads(const store::LongReads& reads, MetricSnapshot* metrics) {
  metrics->AddGauge("rutile_long_reads", "Reads in progress that need more than one time slice.",
                    reads.reads());
  metrics->AddGauge("rutile_long_reads_answer_bytes",
                    "Bytes in the unfinished responses of long reads.", reads.response_bytes());
}

void AddBackgroundPauses(const admission::BackgroundPacer& pacer, MetricSnapshot* metrics) {
  for (const admission::Work work : admission::kAllWork) {
    metrics->AddCounter("rutile_admission_background_pause_seconds_total",
                        "Time for which background work has given way to clients, by its kind.",
                        ToSeconds(pacer.TotalPause(work)), {{"work", std::string(ToString(work))}});
  }
}

void AddAdmission(node::AdmissionControl& control, MetricSnapshot* metrics) {
  const admission::Controller::Statistics waiting = control.controller().statistics();
  metrics->AddGauge("rutile_admission_waiting_bytes",
                    "Bytes of the requests that wait for admission.", waiting.waiting_bytes);
  metrics->AddGauge("rutile_admission_write_bytes_per_second",
                    "The rate to which writes are paced because the engine is behind, or 0.",
                    waiting.write_bytes_per_second);
  const admission::Tenants& tenants = control.tenants();
  const admission::Usage throttled = tenants.Throttled();
  for (const admission::Throttle why : admission::kAllThrottles) {
    const auto index = static_cast<std::size_t>(why);
    metrics->AddCounter("rutile_admission_delayed_total",
                        "Requests that had to wait, by the reason.", throttled.delayed[index],
                        {{"reason", std::string(ToString(why))}});
    metrics->AddCounter("rutile_admission_rejected_total",
                        "Requests that got ServerIsBusy instead of waiting longer, by the reason.",
                        throttled.rejected[index], {{"reason", std::string(ToString(why))}});
  }
  // TiDB's CALIBRATE RESOURCE reads these three.
  static const std::size_t cpus = posix::CpuLimit();
  metrics->AddGauge("tikv_server_cpu_cores_quota", "CPUs that this node may use.", cpus);
  metrics->AddCounter("resource_manager_resource_unit_read_request_unit_sum",
                      "Request units that TiDB has reported to this node for reads.",
                      tenants.group_read_units());
  metrics->AddCounter("resource_manager_resource_unit_write_request_unit_sum",
                      "Request units that TiDB has reported to this node for writes.",
                      tenants.group_write_units());
}

void AddMemoryLocks(const kv::TxnScheduler& scheduler, MetricSnapshot* metrics) {
  metrics->AddGauge("rutile_memory_locks", "Pessimistic locks that are held only in memory.",
                    scheduler.memory_locks().size());
  metrics->AddGauge("rutile_memory_locks_bytes", "Bytes that in-memory pessimistic locks use.",
                    scheduler.memory_locks().bytes());
  const auto totals = scheduler.memory_lock_totals();
  constexpr std::string_view kName = "rutile_memory_lock_requests_total";
  constexpr std::string_view kHelp =
      "Requests that acquired or released pessimistic locks, by whether they changed only memory "
      "or went through the Raft log.";
  metrics->AddCounter(kName, kHelp, totals.in_memory, {{"in", "memory"}});
  metrics->AddCounter(kName, kHelp, totals.in_log, {{"in", "log"}});
}

void AddLockWaits(const kv::PessimisticLocks& locks, MetricSnapshot* metrics) {
  metrics->AddGauge("tikv_lock_wait_queue_entries_gauge_vec",
                    "Requests that are waiting for a pessimistic lock.", locks.waiting(),
                    {{"type", "waiters"}});
  metrics->AddHistogram("tikv_lock_manager_waiter_lifetime_duration",
                        "Seconds for which a request waited for a pessimistic lock.",
                        locks.wait_time().Read());
}

void AddEngine(const engine::KvEngine& engine, MetricSnapshot* metrics) {
  constexpr std::string_view kDebtSuffix = "_pending_compaction_bytes";
  for (const auto& [name, value] : engine.Statistics()) {
    if (name == "write_stall_micros") {
      metrics->AddCounter(
          "tikv_engine_stall_micro_seconds",
          "Microseconds for which the storage engine has delayed or stopped writes.", value,
          {{"db", "kv"}});
    } else if (name.ends_with(kDebtSuffix)) {
      metrics->AddGauge("tikv_engine_pending_compaction_bytes",
                        "Estimated bytes that compactions have yet to rewrite.", value,
                        {{"db", "kv"}, {"cf", name.substr(0, name.size() - kDebtSuffix.size())}});
    } else {
      metrics->AddGauge("rutile_engine", "Statistics of the storage engine, by name.", value,
                        {{"name", name}});
    }
  }
}

void AddHealth(const node::HealthMonitor& monitor, MetricSnapshot* metrics) {
  const node::Health health = monitor.Evaluate();
  metrics->AddGauge("rutile_healthy", "1 if this node considers the cluster healthy.",
                    health.healthy() ? 1 : 0);
  metrics->AddGauge("rutile_ready", "1 if other nodes can rely on this node's replicas.",
                    monitor.NotReadyReason().empty() ? 1 : 0);
  metrics->AddGauge("rutile_regions_unavailable",
                    "Data regions of the cluster that have no leader, as this node sees it.",
                    health.unavailable_regions);
  metrics->AddGauge("rutile_regions_under_replicated",
                    "Data regions of the cluster that have a quorum but too few live replicas, as "
                    "this node sees it.",
                    health.under_replicated_regions);
  for (const node::Survival::Level& level : health.survival.levels) {
    metrics->AddGauge("rutile_survives_loss",
                      "1 if all regions and placement are known to keep a quorum without any one "
                      "node, zone or other failure domain.",
                      level.survives ? 1 : 0, {{"domain", level.domain}});
    metrics->AddGauge("rutile_failure_domains",
                      "Nodes, zones or other failure domains of the cluster.", level.domains,
                      {{"domain", level.domain}});
  }
  std::map<std::string, double> problems;
  double warnings = 0;
  for (const char* kind : node::problem_kind::kUnhealthy) problems[kind] = 0;
  for (const auto& [problem, name] : health.problems) {
    ++(problem.severity == Problem::Severity::kWarning ? warnings : problems[problem.kind]);
  }
  for (const auto& [kind, count] : problems) {
    metrics->AddGauge("rutile_health_problems",
                      "Problems that make the cluster unhealthy, by kind.", count,
                      {{"kind", kind}});
  }
  metrics->AddGauge("rutile_health_warnings", "Problems that leave the cluster healthy.", warnings);
}

void AddLogStreams(const wal::LogStreams& logs, MetricSnapshot* metrics) {
  metrics->AddGauge("rutile_log_pending_bytes",
                    "Bytes submitted to the Raft log that are not yet durable.",
                    logs.pending_bytes());
  metrics->AddGauge("rutile_log_disk_bytes", "Size of the Raft log's segments, without spare ones.",
                    logs.segment_bytes());
  metrics->AddGauge("rutile_log_index_bytes", "Memory of the index of the Raft log's segments.",
                    logs.index_bytes());
}

void AddPlacement(const placement::Placement& placement, MetricSnapshot* metrics) {
  metrics->AddGauge("rutile_placement_is_leader", "1 if this node is the placement leader.",
                    placement.IsLeader() ? 1 : 0);
  for (const placement::StoreStatus& store : placement.Stores()) {
    if (!store.heartbeat_age) continue;
    metrics->AddGauge(
        "rutile_member_silent_seconds",
        "Seconds since this node received the last store heartbeat from a member of the cluster.",
        ToSeconds(*store.heartbeat_age), {{"member", store.info.name}});
  }
}

}  // namespace

LogMetrics::LogMetrics()
    : batches_(registry_.AddCounter("rutile_log_batches_total",
                                    "Batches written to the Raft log, each with one sync.")),
      writes_(
          registry_.AddCounter("rutile_log_writes_total",
                               "Region writes contained in the batches written to the Raft log.")),
      bytes_(registry_.AddCounter("rutile_log_bytes_total", "Bytes written to the Raft log.")),
      batch_bytes_(registry_.AddHistogram("rutile_log_batch_bytes",
                                          "Size of a Raft log batch, in bytes.",
                                          Buckets::Exponential(256, 4, 9))),
      batch_regions_(registry_.AddHistogram("rutile_log_batch_regions",
                                            "Number of distinct regions in a Raft log batch.",
                                            Buckets::Exponential(1, 2, 12))),
      sync_time_(registry_.AddHistogram("rutile_log_sync_seconds",
                                        "Time to write and sync a Raft log batch.",
                                        Buckets::Latency())),
      wait_time_(registry_.AddHistogram(
          "rutile_log_wait_seconds",
          "Time for which the oldest write of a Raft log batch was queued.", Buckets::Latency())) {}

void LogMetrics::OnBatch(const wal::LogWriter::BatchReport& report) {
  batches_.Add();
  writes_.Add(report.writes);
  bytes_.Add(report.bytes);
  batch_bytes_.Observe(report.bytes);
  batch_regions_.Observe(report.regions);
  sync_time_.Observe(report.sync_time);
  wait_time_.Observe(report.oldest_wait);
}

void CollectNodeMetrics(node::Node& node, MetricSnapshot* metrics) {
  metrics->AddGauge("process_resident_memory_bytes", "Resident memory of this process, in bytes.",
                    posix::ResidentBytes());
  metrics->AddCounter("process_cpu_seconds_total",
                      "User and system CPU time of this process, in seconds.", CpuSeconds());

  const std::size_t regions = node.store().CountReplicas();
  const std::size_t leaders = node.store().CountLeaders();
  constexpr std::string_view kRegions = "tikv_raftstore_region_count";
  constexpr std::string_view kRegionsHelp =
      "Data regions that have a replica (type=region) or their leader (type=leader) on this node.";
  metrics->AddGauge(kRegions, kRegionsHelp, regions, {{"type", "region"}});
  metrics->AddGauge(kRegions, kRegionsHelp, leaders, {{"type", "leader"}});

  AddHealth(node.health(), metrics);
  AddPlacement(node.placement(), metrics);
  AddLogStreams(node.store().logs(), metrics);
  const store::LogMemory& memory = node.store().log_memory();
  metrics->AddGauge("rutile_log_memory_bytes",
                    "Bytes of memory that the Raft logs of all regions use.", memory.used_bytes());
  metrics->AddGauge("rutile_log_memory_limit_bytes",
                    "Memory quota for the Raft logs of all regions, in bytes.",
                    memory.limit_bytes());
  metrics->AddCounter(
      "tikv_raft_entries_evict_bytes",
      "Bytes of Raft log entries that were evicted from memory and remain only on disk.",
      memory.evicted_bytes());
  metrics->AddCounter("rutile_log_memory_refused_writes_total",
                      "Writes that were rejected because the Raft log's memory quota was full.",
                      memory.rejected_writes());
  metrics->AddCounter(
      "rutile_log_memory_pauses_total",
      "Times that a region's writes were delayed because the Raft log's memory quota was "
      "nearly full.",
      memory.write_delays());
  const store::LogTotals logs = node.store().log_totals();
  metrics->AddGauge("tikv_raft_entries_caches",
                    "Bytes of Raft log entries in the entry caches (log tails) of all regions.",
                    logs.cached_bytes);
  metrics->AddGauge(
      "rutile_log_applied_ahead_entries",
      "The largest number of entries that any replica on this node has applied but not "
      "yet persisted.",
      logs.max_ahead_entries);
  metrics->AddGauge("rutile_poisoned_replicas",
                    "Replicas that have stopped permanently because of a broken invariant.",
                    logs.poisoned);
  metrics->AddGauge(
      "rutile_impaired_replicas",
      "Replicas that lost acknowledged log entries and cannot lead until they have caught up.",
      logs.impaired);
  AddDisk(node.store(), metrics);
  AddLongReads(node.store().long_reads(), metrics);
  AddAdmission(node.admission(), metrics);
  AddBackgroundPauses(node.regions().pacer(), metrics);
  AddGc(node, metrics);
  metrics->AddCounter("rutile_expired_keys_removed_total",
                      "Expired raw keys that this node has removed as a leader.",
                      node.expiry().removed());
  AddImports(node.imports(), metrics);
  AddConsistencyCheck(node.consistency_checker(), metrics);
  AddMemoryLocks(node.txn().scheduler(), metrics);
  AddLockWaits(node.txn().locks(), metrics);
  AddEngine(node.engine(), metrics);
  node.store().log_metrics().registry().Collect(metrics);
  CollectBackupMetrics(node.placement().View()->etcd, metrics);
  CollectJobMetrics(node.placement().View()->etcd, node.cluster_clock().WallMillis(), metrics);
  CollectFeedMetrics(node.feeds().GetStatistics(), metrics);
}

std::string RenderNodeMetrics(node::Node& node) {
  MetricSnapshot snapshot;
  CollectNodeMetrics(node, &snapshot);
  return snapshot.Render();
}

}  // namespace rutile::rpc
