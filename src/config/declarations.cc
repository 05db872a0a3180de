// Declares every setting of a node. A setting without Default() keeps its field's initial value,
// which for a component's options is also what the simulator and the unit tests run with.

#include <algorithm>
#include <type_traits>

#include "base/entry_limits.h"
#include "config/gc_life.h"
#include "config/setting.h"
#include "env/posix/cpu_limit.h"
#include "env/posix/memory_limit.h"
#include "kv/txn/lockable_key.h"

namespace rutile::config {
namespace {

namespace version = placement::cluster_version;
using Range = SettingRange;
using enum SettingRange::Excess;
using enum Scope;
using enum Visibility;

constexpr std::uint64_t kKiB = 1024;
constexpr std::uint64_t kMiB = kKiB * kKiB;
constexpr std::uint64_t kGiB = kMiB * kKiB;
constexpr std::uint64_t kDayMillis = 86'400'000;
constexpr std::uint64_t kTenYearsSeconds = 315'360'000;

template <class T>
T* Default(T* field, const std::type_identity_t<T>& value) {
  *field = value;
  return field;
}

Range MemoryRange(std::uint64_t min, std::uint64_t memory) {
  return {.min = min, .max = memory / 4 * 3, .note = "at most three quarters of the node's memory"};
}

// clang-format off
std::vector<Setting> NodeSettings(ServerOptions& o) {
  return {
      {.name = "name", .field = Default(&o.name, "n1"), .visibility = kNodeSpecific,
       .placeholder = "NAME", .pd_name = "name",
       .help = "Name of this node"},
      {.name = "listen", .field = &o.listen, .visibility = kNodeSpecific, .placeholder = "ADDRESS",
       .tikv_name = "server.addr",
       .help = "Address (host:port) to listen on for clients and peers (default: the advertised "
               "address with --cluster or --join, otherwise 127.0.0.1:20160)"},
      {.name = "advertise", .field = &o.advertise, .visibility = kNodeSpecific,
       .placeholder = "ADDRESS", .tikv_name = "server.advertise-addr",
       .help = "Address (host:port) at which clients and peers reach this node (default: its "
               "address in --cluster, or --listen, or with --join the local address that reaches "
               "the cluster, with port 20160)"},
      {.name = "status-listen", .field = &o.status_listen, .visibility = kNodeSpecific,
       .placeholder = "ADDRESS", .tikv_name = "server.status-addr",
       .help = "Address (host:port) of the HTTP console and metrics (default: disabled)"},
      {.name = "data", .field = Default(&o.data, "rutile-data"), .visibility = kNodeSpecific,
       .placeholder = "DIR", .tikv_name = "storage.data-dir",
       .help = "Data directory"},
  };
}

std::vector<Setting> ClusterSettings(ServerOptions& o) {
  return {
      {.name = "cluster", .field = &o.cluster, .placeholder = "NAME=ADDRESS,...",
       .help = "Initial members of the cluster as name=host:port,... (default: a single-node "
               "cluster)"},
      {.name = "join", .field = &o.join, .visibility = kNodeSpecific,
       .placeholder = "ADDRESS,...",
       .help = "Join an existing cluster through any of the nodes at host:port,... The cluster "
               "assigns a name unless --name is given, and rebalances data onto this node"},
      {.name = "zone", .variable = "RUTILE_ZONE", .field = &o.zone, .placeholder = "NAME",
       .help = "Failure domain of this node; short for --label zone=NAME. A region's replicas are "
               "spread evenly over the zones"},
      {.name = "label", .alias = "labels", .variable = "RUTILE_LABELS", .field = &o.label_list,
       .visibility = kNodeSpecific, .placeholder = "KEY=VALUE,...", .is_map = true,
       .help = "Labels of this node, by which placement rules select and separate nodes. The flag "
               "may be repeated"},
      {.name = "cluster-token", .field = &o.cluster_token, .visibility = kSecret,
       .help = "Token that distinguishes clusters with the same --cluster list"},
      // The cluster id is derived from the value, so it must not be lowered.
      {.name = "replicas", .field = &o.replicas, .range = Range{.min = 1, .max = 7},
       .help = "Replicas per region in a new cluster, initially on the first nodes by name "
               "(default: the number of nodes in --cluster, but at least 3). Use `rutile node "
               "replicas` to change it later"},
      {.name = "api-version", .field = &o.api,
       .help = "API version, fixed when the cluster is created: v1 (keys are arbitrary bytes) or "
               "v2 (keyspaces, with separate raw and transactional keys)"},
      {.name = "replace-after-seconds", .field = &o.replace_after, .scope = kLive,
       .range = Range{.min = 2, .max = kTenYearsSeconds, .tolerated_min = 1,
                      .note = "nodes report once a second"},
       .pd_name = "schedule.max-store-down-time",
       .help = "Time after which an unreachable node is considered down and its regions are "
               "re-replicated to other nodes"},
      {.name = "cluster-version", .field = &o.cluster_version,
       .range = Range{.min = version::kFirst, .max = version::kNewest, .excess = kRejected},
       .help = "Highest cluster version that this node allows. Hold it at the previous version "
               "during an upgrade to keep a downgrade possible"},
  };
}

std::vector<Setting> SecuritySettings(ServerOptions& o) {
  return {
      {.name = "tls-cert", .field = &o.tls.cert, .placeholder = "FILE",
       .help = "This node's certificate chain (PEM); enables TLS for client and peer connections"},
      {.name = "tls-key", .field = &o.tls.key, .placeholder = "FILE",
       .help = "Private key (PEM) of this node's certificate"},
      {.name = "tls-ca", .field = &o.tls.ca, .placeholder = "FILE",
       .help = "CA certificates (PEM) for verifying clients and peers; enables mutual TLS"},
      {.name = "access-control", .field = &o.access_control, .scope = kLive,
       .help = "Access control mode: off (every client has full access), on (enforce the roles "
               "from `rutile access`) or audit (only log requests that would be denied)"},
      {.name = "secret-file", .field = &o.secret_file, .placeholder = "FILE",
       .help = "File with the shared secret by which nodes authenticate each other. It must be "
               "the same on all nodes and grants full access"},
      {.name = "audit-log", .field = &o.audit_log, .placeholder = "FILE",
       .help = "File for the audit log of denied and administrative requests (default: the node's "
               "log)"},
      {.name = "encryption-key-file", .field = &o.encryption_key_file, .placeholder = "FILE",
       .help = "File with the master keys for encryption at rest, which must be enabled at the "
               "node's first start. Add a new key as the first line to rotate"},
      {.name = "external-storage", .field = &o.external_storage, .placeholder = "LOCATION,...",
       .help = "Comma-separated locations that scheduled backups and BR may use: absolute "
               "directories, s3://BUCKET[/PREFIX], gcs://BUCKET[/PREFIX], and endpoints as "
               "[gcs+|azure+]http[s]://HOST[:PORT][/BUCKET[/PREFIX]] (default: none). In "
               "the configuration file, a change needs no restart"},
      {.name = "external-storage-role", .field = &o.external_storage_role, .placeholder = "KIND",
       .help = "Kind of IAM role that the node uses for scheduled backups, and if BR sends no "
               "credentials: web-identity, container or instance (default: none)"},
  };
}

std::vector<Setting> LoggingSettings(ServerOptions& o) {
  return {
      {.name = "log-level", .field = &o.log_level, .scope = kLive, .tikv_name = "log.level",
       .pd_name = "log.level",
       .help = "Level of the node's text log: debug, info, warn or error"},
      {.name = "slow-request-ms", .field = Default(&o.slow_request, Seconds(1)), .scope = kLive,
       .range = Range{.max = kDayMillis}, .tikv_name = "slow-log-threshold",
       .help = "Log requests that take longer than this, with the time of each stage; 0 disables "
               "the slow log"},
  };
}

std::vector<Setting> RaftSettings(ServerOptions& o, std::uint64_t memory) {
  return {
      // This is not cluster-wide, because nodes with different timeouts serve no lease reads.
      {.name = "election-timeout-ms", .field = Default(&o.election_timeout, Seconds(1)),
       .range = Range{.min = 100, .max = 60'000, .excess = kRejected},
       .help = "Raft election timeout, which also determines the heartbeat interval and the "
               "leader lease"},
      {.name = "lease-reads", .field = &o.replica.lease_reads, .scope = kNextStart,
       .help = "Serve reads under the leader lease; if false, every read confirms leadership with "
               "a quorum"},
      {.name = "late-log-ms", .alias = "slow-log-write-ms",
       .field = &o.replica.slow_log_threshold, .scope = kNextStart,
       .range = Range{.max = kDayMillis},
       .help = "Transfer leaders away when a Raft log write stalls for this long; 0 disables this "
               "and stalled-disk detection"},
      // Placement's largest command may take half of the log's memory.
      {.name = "log-memory-bytes",
       .field = Default(&o.replica.log_memory_bytes, o.memory.log),
       .scope = kNextStart,
       .range = Range{.min = 8 * kMiB, .max = memory / 4 * 3, .tolerated_min = 256,
                      .note = "at least four times max-entry-bytes, "
                              "at most three quarters of the node's memory"},
       .help = "Memory limit for the Raft log entries of all regions (default: 256 MiB or a "
               "twelfth of the memory, whichever is less)"},
      {.name = "log-streams", .field = Default(&o.log_streams, 0),
       .range = Range{.min = 0, .max = 16, .excess = kRejected},
       .tikv_name = "raftstore.store-io-pool-size",
       .help = "Number of Raft log streams over which regions are distributed. Each has its own "
               "thread and directory (wal, wal.1, ...), which a symlink or mount can put on a "
               "separate disk. 0 means 1, or 3 from 16 CPUs and 5 from 32 if wal is on the data "
               "disk"},
      {.name = "log-compress-from-bytes", .field = &o.log.compress_from_bytes, .scope = kNextStart,
       .range = Range{.max = kGiB}, .tikv_name = "raft-engine.batch-compression-threshold",
       .help = "Compress a region's batch of Raft log entries if it is at least this large; 0 "
               "disables compression"},
  };
}

std::vector<Setting> StorageSettings(ServerOptions& o, std::uint64_t memory) {
  return {
      {.name = "merge-after-seconds", .field = &o.merge_after, .scope = kLive,
       .range = Range{.max = kTenYearsSeconds}, .pd_name = "schedule.split-merge-interval",
       .help = "Time after a split before small adjacent regions may merge; 0 disables merging"},
      {.name = "gc-interval-ms", .field = Default(&o.gc_interval, Seconds(600)), .scope = kLive,
       .range = Range{.min = 100, .max = server::kMaxGcMillis, .allows_zero = true,
                      .excess = kRejected, .note = "100 milliseconds to 30 days"},
       .help = "Interval at which this node advances the GC safe point while it is the placement "
               "leader; 0 disables GC rounds on this node"},
      // Applications that bring their own GC, such as JuiceFS, expect three hours, and their dumps
      // read at one timestamp without registering a safe point.
      {.name = "gc-life-ms", .field = Default(&o.gc_life_time, 3 * Seconds(3600)), .scope = kLive,
       .range = Range{.min = 1000, .max = server::kMaxGcMillis, .excess = kRejected,
                      .note = "1000 milliseconds to 30 days"},
       .help = "GC life time: how long old MVCC versions are kept. Transactions that run longer "
               "must be retried"},
      {.name = "block-cache-bytes", .field = Default(&o.block_cache_bytes, o.memory.block_cache),
       .scope = kLive, .range = MemoryRange(0, memory), .tikv_name = "storage.block-cache.capacity",
       .help = "Size of the storage engine's block cache (default: up to a quarter of the "
               "memory)"},
      {.name = "memory-locks-bytes", .field = &o.memory_locks_bytes, .scope = kNextStart,
       .range = Range{.max = 100 * kMiB}, .tikv_name = "pessimistic-txn.in-memory-peer-size-limit",
       .help = "Memory limit per region for in-memory pessimistic locks on the leader. Locks "
               "beyond it are written through Raft; 0 disables in-memory locks"},
      {.name = "region-bytes", .field = &o.region_bytes, .scope = kLive,
       .range = Range{.min = 4 * kKiB, .max = kKiB * kGiB, .allows_zero = true, .tolerated_min = 1,
                      .excess = kLowered},
       .tikv_name = "coprocessor.region-split-size",
       .help = "Target region size. A region that reaches 1.5 times this size is split; 0 "
               "disables automatic splits and merges"},
      {.name = "split-keyspaces", .field = &o.splits_keyspaces, .scope = kLive,
       .help = "With API version v2, keep regions split at the bounds of each keyspace, as PD "
               "does. Each keyspace then has at least two regions"},
      {.name = "disk-reserve-bytes", .field = &o.replica.disk_reserve_bytes, .scope = kNextStart,
       .range = Range{.max = kMiB * kGiB, .excess = kLowered}, .tikv_name = "storage.reserve-space",
       .help = "Disk space reserved for flushes and compactions. Writes that add data are "
               "rejected while less is free"},
      // TiDB gives up a node's flush events after ten silent minutes.
      {.name = "br-log-flush-seconds", .field = &o.br_log_flush_interval, .scope = kLive,
       .range = Range{.min = 1, .max = 300, .excess = kRejected},
       .tikv_name = "log-backup.max-flush-interval",
       .help = "Interval at which BR's log backup uploads its rows. A shorter one loses less in a "
               "disaster, but makes more files, which slow a restore down"},
      {.name = "raw-history", .field = &o.raw.keeps_history, .scope = kLive,
       .cluster_version = version::kChangeFeeds,
       .help = "Keep the changes of raw keys for the GC life time, so that change feeds can "
               "resume and log backups include them; each raw write then needs a timestamp"},
  };
}

std::vector<Setting> RequestLimitSettings(ServerOptions& o) {
  return {
      {.name = "max-key-bytes", .field = &o.raw.max_key_bytes, .scope = kLive,
       .range = Range{.min = 5, .max = kv::kHighestKeyLimit, .tolerated_min = 1,
                      .note = "in a keyspace, each key has a prefix of four bytes"},
       .tikv_name = "storage.max-key-size", .is_number_in_tikv = true,
       .help = "Maximum size of a key"},
      {.name = "max-value-bytes", .field = &o.raw.max_value_bytes, .scope = kLive,
       .range = Range{.min = 1, .max = kEntryCeilingBytes},
       .help = "Maximum size of a value, if that should be lower than max-entry-bytes allows"},
      {.name = "max-entry-bytes", .field = &o.replica.max_entry_bytes, .scope = kNextStart,
       .range = Range{.min = kKiB, .max = kEntryCeilingBytes, .tolerated_min = 64,
                      .excess = kLowered, .note = "the maximum admits TiDB's largest row"},
       .tikv_name = "raftstore.raft-entry-max-size",
       .help = "Maximum size of a Raft log entry, which limits how much one request can write"},
      {.name = "max-scan-limit", .field = &o.raw.max_scan_limit, .scope = kLive,
       .range = Range{.min = 1, .max = UINT32_MAX},
       .help = "Maximum number of pairs that one scan request may ask for"},
      {.name = "allow-empty-values", .field = &o.raw.allow_empty_values, .scope = kLive,
       .help = "Accept raw writes with an empty value"},
  };
}

std::vector<Setting> ExperimentalSettings(ServerOptions& o, std::uint64_t memory) {
  return {
      {.name = "quiet-groups", .alias = "hibernate-regions", .field = &o.replica.hibernate_regions,
       .help = "Hibernate idle regions, so that store heartbeats replace their Raft heartbeats"},
      {.name = "apply-before-durable", .field = &o.replica.apply_before_durable,
       .help = "Let a leader apply committed entries before it has persisted them itself"},
      {.name = "kept-log-entries", .field = &o.replica.kept_log_entries,
       .range = Range{.max = 1'000'000'000},
       .help = "Send a snapshot instead of the log to a replica that lags by more entries than "
               "this"},
      {.name = "log-disk-bytes", .field = &o.log_disk_bytes,
       .range = Range{.min = 16 * kMiB, .max = kKiB * kGiB, .allows_zero = true,
                      .excess = kRejected},
       .help = "Disk space for the Raft log, which also bounds what a restart reads. A replica "
               "that lags by more needs a snapshot. 0 means 1 GiB for each log stream"},
      {.name = "feed-memory-bytes",
       .field = Default(&o.feed_memory_bytes, o.memory.feeds),
       .range = MemoryRange(4 * kMiB, memory),
       .help = "Memory limit for changes that wait for their consumers; above it, the slowest "
               "consumer is disconnected (default: 256 MiB, at most 1/32 of the memory)"},
      {.name = "query-memory-bytes", .field = Default(&o.query_memory_bytes, o.memory.queries),
       .range = MemoryRange(16 * kMiB, memory),
       .help = "Memory limit for all coprocessor queries (default: up to a quarter of the "
               "memory, and idle memory beyond that)"},
      {.name = "processors", .alias = "cpus", .field = Default(&o.cpus, posix::CpuLimit()),
       .range = Range{.min = 1, .max = 4096},
       .help = "Number of CPUs to size the thread pools for (default: those of the machine or "
               "cgroup)"},
  };
}
// clang-format on

}  // namespace

Registry::Registry() {
  const std::uint64_t memory = posix::MemoryLimit();
  options_.memory = MemoryBudget::For(memory);
  const auto add = [this](std::string_view section, const std::vector<Setting>& settings) {
    for (const Setting& setting : settings) settings_.emplace_back(setting).section = section;
  };
  add(kNodeSection, NodeSettings(options_));
  add("Cluster flags", ClusterSettings(options_));
  add(kSecuritySection, SecuritySettings(options_));
  add("Logging flags", LoggingSettings(options_));
  add("Raft flags", RaftSettings(options_, memory));
  add("Storage flags", StorageSettings(options_, memory));
  add("Request limit flags", RequestLimitSettings(options_));
  add(kExperimentalSection, ExperimentalSettings(options_, memory));
}

}  // namespace rutile::config
