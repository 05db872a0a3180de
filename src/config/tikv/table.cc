// Lists the settings and flags of TiKV and PD. The name under which a setting of Rutile is shown to
// their tools is part of its declaration in declarations.cc, and Declared() takes it from there.

#include "base/text.h"
#include "config/setting.h"
#include "config/tikv/equivalents.h"

namespace rutile::config {
namespace {

using enum Conversion;
using enum Program;

// Builds the rows. Each method appends one, and takes its names separated by spaces.
class TableBuilder {
 public:
  Equivalent& Translated(Program program, std::string_view names, std::string_view setting,
                         Conversion conversion = kPlain, std::string_view note = {}) {
    Equivalent& row = Add(program, Treatment::kSetting, names, conversion, note);
    row.setting = setting;
    return row;
  }
  // Adds a setting whose current name is in its declaration. `names` has the other spellings.
  Equivalent& Declared(Program program, std::string_view names, std::string_view setting,
                       Conversion conversion = kPlain, std::string_view note = {}) {
    const Setting& declared = *registry_.Find(setting);
    Equivalent& row = Translated(program, names, setting, conversion, note);
    row.names.emplace(row.names.begin(), program == kPd ? declared.pd_name : declared.tikv_name);
    return row;
  }
  Equivalent& Command(std::string_view names, Conversion conversion, std::string_view note) {
    return Add(kPd, Treatment::kCommand, names, conversion, note);
  }
  Equivalent& NotNeeded(Program program, std::string_view names, std::string_view note) {
    return Add(program, Treatment::kNotNeeded, names, kPlain, note);
  }
  Equivalent& Unsupported(Program program, std::string_view names, std::string_view note,
                          std::string_view neutral = {}) {
    Equivalent& row = Add(program, Treatment::kUnsupported, names, kPlain, note);
    row.neutral = neutral;
    return row;
  }
  Equivalent& Unsafe(Program program, std::string_view names, std::string_view note,
                     std::string_view neutral = {}) {
    Equivalent& row = Unsupported(program, names, note, neutral);
    row.is_critical = true;
    return row;
  }

  std::vector<Equivalent> Take() { return std::move(rows_); }

 private:
  Equivalent& Add(Program program, Treatment treatment, std::string_view names,
                  Conversion conversion, std::string_view note) {
    Equivalent& row = rows_.emplace_back(Equivalent{
        .program = program, .treatment = treatment, .conversion = conversion, .note = note});
    while (!names.empty()) row.names.emplace_back(TakeField(&names, ' '));
    return row;
  }

  const Registry registry_;
  std::vector<Equivalent> rows_;
};

// clang-format off
void AddNodeRows(TableBuilder& t) {
  t.Declared(kTikv, "--addr -A", "listen");
  t.Declared(kTikv, "--advertise-addr", "advertise");
  t.Declared(kTikv, "--status-addr", "status-listen");
  t.Declared(kTikv, "--data-dir --store -s", "data", kPath,
             "a new node needs an empty directory, and cannot open TiKV's");
  t.Translated(kTikv, "server.labels --labels --label", "label", kLabels).is_critical = true;
  t.Declared(kPd, "--name", "name", kNodeName);
  t.Translated(kPd, "initial-cluster-token", "cluster-token");
  t.Unsafe(kTikv, "pd.endpoints --pd-endpoints --pd-endpoint --pd",
           "there is no separate PD; list the Rutile nodes in `cluster`, or name one in `join`")
      .conversion = kMembers;
  t.Unsafe(kPd, "initial-cluster --initial-cluster",
           "it lists PD's members; list the Rutile nodes in `cluster`, or name one in `join`")
      .conversion = kMembers;
  t.Unsafe(kPd, "join --join", "it names the old cluster; name a Rutile node in `join`")
      .conversion = kJoin;
  t.Unsafe(kBoth, "--config -C",
           "Rutile's `--config` takes the file that `rutile config import` writes")
      .conversion = kConfigFile;
  t.NotNeeded(kPd, "client-urls advertise-client-urls peer-urls advertise-peer-urls --client-urls "
              "--advertise-client-urls --peer-urls --advertise-peer-urls",
              "one port serves everything, so give clients the address in `listen` or `advertise` "
              "as PD's");
  t.NotNeeded(kPd, "data-dir --data-dir", "placement keeps its state in the node's `data`");
  t.NotNeeded(kPd, "initial-cluster-state cluster-version",
              "a node learns this from its data directory and its peers");
  t.NotNeeded(kPd, "labels.*", "placement has the labels of its node, from `label`");
  t.Unsupported(kPd, "force-new-cluster --force-new-cluster",
                "after the loss of a quorum, run `rutile recover`", "false");
  t.NotNeeded(kTikv, "server.advertise-status-addr --advertise-status-addr",
              "the node derives it from `status-listen` and `advertise`");
  t.NotNeeded(kTikv, "server.cluster-id", "the cluster chooses its own id");
  t.NotNeeded(kTikv, "pd.*", "there is no separate PD to connect to");
  t.NotNeeded(kBoth, "--config-check --config-info --print-sample-config --version -V",
              "see `rutile config check`, `rutile config explain` and `rutile --version`");
}

void AddSecurityRows(TableBuilder& t) {
  t.Translated(kTikv, "security.ca-path", "tls-ca", kPath).is_critical = true;
  t.Translated(kPd, "security.cacert-path --cacert", "tls-ca", kPath).is_critical = true;
  t.Translated(kBoth, "security.cert-path --cert", "tls-cert", kPath).is_critical = true;
  t.Translated(kBoth, "security.key-path --key", "tls-key", kPath).is_critical = true;
  t.Unsafe(kBoth, "security.cert-allowed-cn",
           "any certificate of the CA is accepted, unless `access-control` is on, with a "
           "`secret-file` and a user for each name")
      .conversion = kAllowedNames;
  t.Unsafe(kTikv, "security.cert-allowed-san",
           "`access-control` identifies clients only by a certificate's common name");
  t.Unsafe(kBoth, "security.redact-info-log", "the log can contain users' keys", "false off");
  t.Translated(kBoth, "security.encryption.master-key.path", "encryption-key-file", kKeyFile,
               "the file has the same format").is_critical = true;
  Equivalent& cipher = t.Translated(
      kBoth, "security.encryption.data-encryption-method", "encryption-key-file", kCipher,
      "a node with a key file encrypts with AES-256");
  cipher.neutral = "plaintext";
  cipher.is_critical = true;
  t.Unsupported(kBoth, "security.encryption.master-key.type security.encryption.master-key.*",
                "there is no KMS integration, so the master key must be in `encryption-key-file`",
                "file plaintext");
  t.NotNeeded(kTikv, "security.encryption.previous-master-key.*",
              "a new node has no data under an earlier key");
  t.Unsupported(kBoth, "security.encryption.data-key-rotation-period",
                "a node adds a data key when you rotate its master key");
  t.NotNeeded(kTikv, "security.encryption.enable-file-dictionary-log "
              "security.encryption.file-dictionary-rewrite-threshold",
              "there is no file dictionary");
  t.Unsafe(kBoth, "security.*", "Rutile does not know this security setting");
}

void AddLogRows(TableBuilder& t) {
  t.Declared(kBoth, "log-level --log-level --log -L", "log-level", kLogLevel);
  t.Declared(kTikv, "", "slow-request-ms");
  t.NotNeeded(kTikv, "server.end-point-slow-log-threshold", "`slow-request-ms` covers queries too");
  t.Unsupported(kBoth, "log.file.* log-file --log-file -f slow-log-file log-rotation-timespan "
                "log-rotation-size",
                "the log goes to standard error, for the service manager to store and rotate");
  t.Unsupported(kBoth, "log.format log-format", "the log is always text", "text");
  t.NotNeeded(kBoth, "log.*", "each line of the log has the same form, with a timestamp");
  t.Unsupported(kBoth, "metric.* --metrics-addr",
                "metrics are not pushed; let Prometheus scrape `status-listen`");
}

void AddStorageRows(TableBuilder& t) {
  t.Translated(kTikv, "storage.api-version", "api-version", kApiVersion).is_critical = true;
  t.NotNeeded(kTikv, "storage.enable-ttl storage.ttl-check-poll-interval",
              "raw keys can always have a TTL");
  t.Declared(kTikv, "", "block-cache-bytes").neutral = "0";
  t.Translated(kTikv, "rocksdb.defaultcf.block-cache-size rocksdb.writecf.block-cache-size "
               "rocksdb.lockcf.block-cache-size raftdb.defaultcf.block-cache-size",
               "block-cache-bytes", kCachePart, "it is the sum of the column families' caches");
  t.Declared(kTikv, "", "disk-reserve-bytes");
  t.Declared(kTikv, "", "max-key-bytes");
  t.Declared(kTikv, "raftstore.region-split-size", "region-bytes");
  t.Translated(kTikv, "pessimistic-txn.in-memory", "memory-locks-bytes", kZeroIfFalse,
               "0 turns in-memory locks off").neutral = "true";
  t.Declared(kTikv, "", "memory-locks-bytes");
  t.Translated(kTikv, "server.end-point-memory-quota", "query-memory-bytes").neutral = "0";
  t.Translated(kTikv, "cdc.sink-memory-quota", "feed-memory-bytes");
  t.Declared(kTikv, "", "br-log-flush-seconds");
  t.NotNeeded(kTikv, "coprocessor.* split.* raftstore.region-max-size",
              "a region splits at 1.5 times `region-bytes`, or by its CPU load");
  t.Unsupported(kTikv, "coprocessor.enable-region-bucket", "there are no region buckets", "false");
  t.Unsupported(kTikv, "coprocessor-v2.*", "there are no coprocessor plugins");
  t.Unsupported(kTikv, "raftstore.capacity --capacity",
                "a node uses its whole file system, so give it a volume of that size", "0");
  t.Unsupported(kTikv, "memory-usage-limit memory-usage-high-water",
                "a node sizes itself to its machine or cgroup, so limit the cgroup", "0");
  t.Unsupported(kTikv, "rocksdb.titan.enabled", "there is no Titan", "false");
  t.Unsupported(kTikv, "in-memory-engine.*", "there is no in-memory engine", "false");
  t.Unsupported(kTikv, "storage.io-rate-limit.* server.snap-io-max-bytes-per-sec "
                "server.snap-max-write-bytes-per-sec rocksdb.rate-bytes-per-sec",
                "disk bandwidth cannot be limited", "0");
  t.NotNeeded(kTikv, "rocksdb.* storage.engine storage.block-cache.* storage.flow-control.* "
              "storage.background-error-recovery-window storage.reserve-raft-space",
              "the node tunes its storage engine to the machine");
  t.NotNeeded(kTikv, "gc.* storage.gc-ratio-threshold",
              "GC needs no tuning; `gc-life-ms` says how long old versions are kept");
  t.NotNeeded(kTikv, "pessimistic-txn.* storage.enable-async-apply-prewrite storage.max-ts.* "
              "storage.txn-status-cache-capacity causal-ts.* resolved-ts.*",
              "transactions and timestamps have no other settings");
  t.NotNeeded(kTikv, "backup.* log-backup.* import.* cdc.*",
              "these services are always on and size themselves; list BR's locations in "
              "`external-storage`");
  t.Unsupported(kTikv, "backup.hadoop.*", "backups cannot go to HDFS");
}

void AddRaftRows(TableBuilder& t) {
  constexpr std::string_view kProduct = "it is the tick interval times the election ticks";
  t.Translated(kTikv, "raftstore.raft-base-tick-interval", "election-timeout-ms", kTickInterval,
               kProduct);
  t.Translated(kTikv, "raftstore.raft-election-timeout-ticks", "election-timeout-ms",
               kElectionTicks, kProduct);
  t.Declared(kTikv, "", "max-entry-bytes");
  t.Declared(kTikv, "", "log-streams");
  t.Declared(kTikv, "", "log-compress-from-bytes");
  t.Translated(kTikv, "raft-engine.memory-limit", "log-memory-bytes", kLogMemory);
  t.Translated(kTikv, "raft-engine.purge-threshold", "log-disk-bytes");
  t.Translated(kTikv, "raftstore.raft-log-gc-count-limit", "kept-log-entries");
  t.Translated(kTikv, "raftstore.hibernate-regions", "quiet-groups", kPlain,
               "only a cluster of up to a few hundred regions can turn it off");
  t.Translated(kTikv, "raftstore.max-apply-unpersisted-log-limit", "apply-before-durable",
               kIsPositive, "any limit above 0 turns it on");
  t.NotNeeded(kTikv, "raftstore.raft-log-gc-size-limit",
              "`log-disk-bytes` limits the log of all regions together");
  t.NotNeeded(kTikv, "raftstore.raft-store-max-leader-lease raftstore.raft-heartbeat-ticks "
              "raftstore.raft-min-election-timeout-ticks raftstore.raft-max-election-timeout-ticks",
              "it follows from `election-timeout-ms`");
  t.NotNeeded(kTikv, "raftstore.sync-log", "every acknowledged write is synced");
  t.NotNeeded(kTikv, "raftstore.consistency-check-interval", "replicas are always checked");
  t.Unsupported(kTikv, "raft-engine.dir raft-engine.spill-dir raftstore.raftdb-path raftdb.wal-dir "
                "rocksdb.wal-dir",
                "to give the log its own disk, make wal/ in `data` a symlink or a mount point");
  t.NotNeeded(kTikv, "raftstore.* raft-engine.* raftdb.*", "Raft and its log need no other tuning");
}

void AddResourceRows(TableBuilder& t) {
  t.NotNeeded(kTikv, "readpool.* memory.* storage.scheduler-concurrency storage.memory-quota "
              "storage.scheduler-worker-pool-size storage.scheduler-pending-write-threshold "
              "storage.scheduler-notify-capacity storage.scheduler-messages-per-tick",
              "the node sizes its threads, queues and memory to the machine");
  t.NotNeeded(kTikv, "server.*", "the node sizes its connections, threads and queues itself");
  t.Unsupported(kTikv, "quota.*", "`rutile limit set` limits users and keyspaces instead",
                "0 false");
  t.NotNeeded(kTikv, "resource-control.* resource-metering.*",
              "resource groups need no settings on the node");
  t.NotNeeded(kTikv, "abort-on-panic enable-io-snoop panic-when-unexpected-key-or-data",
              "it controls TiKV's own diagnostics");
}

void AddReplicationRows(TableBuilder& t) {
  constexpr std::string_view kPost = "post it to /pd/api/v1/config";
  t.Translated(kPd, "replication.max-replicas", "replicas", kPlain,
               "in a running cluster, use `rutile node replicas`").is_critical = true;
  t.Command("replication.location-labels", kPdLabels, kPost).is_critical = true;
  t.Command("replication.isolation-level", kPdIsolation, kPost).is_critical = true;
  Equivalent& strict = t.Command("replication.strictly-match-label", kPdSwitch, kPost);
  strict.neutral = "false";
  strict.is_critical = true;
  t.Command("replication.enable-placement-rules", kPdSwitch, kPost).neutral = "true";
  t.NotNeeded(kPd, "replication.enable-placement-rules-cache", "it only tunes PD");
  t.Unsafe(kPd, "replication.*", "Rutile does not know this replication setting");
  t.Unsafe(kPd, "replication-mode.replication-mode",
           "a write always commits on a majority; for two sites, see `rutile standby`", "majority");
  t.NotNeeded(kPd, "replication-mode.dr-auto-sync.*", "it applies only to that replication mode");
  t.Unsafe(kPd, "replication-mode.*", "Rutile does not know this replication setting");
  t.Declared(kPd, "", "replace-after-seconds");
  t.Declared(kPd, "", "merge-after-seconds");
  t.Command("schedule.leader-schedule-limit schedule.region-schedule-limit "
            "schedule.replica-schedule-limit schedule.merge-schedule-limit "
            "schedule.max-merge-region-size", kPdNumber, kPost);
  t.Command("schedule.store-balance-rate schedule.default-store-limit.add-peer "
            "schedule.default-store-limit.remove-peer", kStoreLimit,
            "post it to /pd/api/v1/stores/limit").neutral = "0";
  t.Command("keyspace.pre-alloc", kKeyspaces, "run `rutile keyspace create`");
}

void AddSchedulingRows(TableBuilder& t) {
  constexpr std::string_view kRepairs =
      "repairs cannot be turned off one by one; a `replica-schedule-limit` of 0 stops them all";
  t.Unsupported(kPd, "schedule.store-limit.*",
                "the stores get new ids; post their limits to /pd/api/v1/store/ID/limit");
  t.Unsupported(kPd, "schedule.low-space-ratio schedule.high-space-ratio",
                "a disk always counts as low on space from 85%");
  t.Unsupported(kPd, "schedule.enable-remove-down-replica schedule.enable-replace-offline-replica "
                "schedule.enable-make-up-replica schedule.enable-remove-extra-replica "
                "schedule.enable-location-replacement", kRepairs, "true");
  t.Unsupported(kPd, "schedule.disable-remove-down-replica "
                "schedule.disable-replace-offline-replica schedule.disable-make-up-replica "
                "schedule.disable-remove-extra-replica schedule.disable-location-replacement",
                kRepairs, "false");
  t.Unsupported(kPd, "schedule.halt-scheduling", "set the schedule limits to 0 instead", "false");
  t.Unsupported(kPd, "schedule.enable-witness", "there are no witnesses", "false");
  t.Unsupported(kPd, "schedule.schedulers.* schedule.schedulers-v2.* label-property.*",
                "balancing is built in; see `rutile node drain` and `rutile rule set`");
  t.NotNeeded(kPd, "schedule.*", "the scheduler needs no other tuning");
  t.NotNeeded(kPd, "lease tick-interval election-interval enable-prevote",
              "placement is a Raft group like any other, under `election-timeout-ms`");
  t.NotNeeded(kPd, "quota-backend-bytes auto-compaction-mode auto-compaction-retention "
              "max-request-bytes", "there is no embedded etcd");
  t.NotNeeded(kPd, "tso-save-interval tso-update-physical-interval "
              "max-concurrent-tso-proxy-streamings tso-proxy-recv-from-client-timeout",
              "the timestamp oracle needs no tuning");
  t.Unsupported(kPd, "enable-local-tso", "there is one timestamp oracle", "false");
  t.Unsupported(kPd, "namespace-classifier", "confine keys with `rutile rule set`",
                "default table");
  t.Unsupported(kPd, "dashboard.* pd-server.dashboard-address pd-server.metric-storage",
                "there is no TiDB Dashboard; each node has a console");
  t.Unsupported(kPd, "controller.*",
                "post it to /resource-manager/api/v1/config/controller in the running cluster");
  t.Unsupported(kPd, "metering.*", "usage is not exported to a bucket");
  t.NotNeeded(kPd, "pd-server.* keyspace.* micro-service.*", "it only tunes PD's own process");
}
// clang-format on

std::vector<Equivalent> BuildTable() {
  TableBuilder table;
  AddNodeRows(table);
  AddSecurityRows(table);
  AddLogRows(table);
  AddStorageRows(table);
  AddRaftRows(table);
  AddResourceRows(table);
  AddReplicationRows(table);
  AddSchedulingRows(table);
  return table.Take();
}

}  // namespace

const std::vector<Equivalent>& Equivalents() {
  static const std::vector<Equivalent> kTable = BuildTable();
  return kTable;
}

}  // namespace rutile::config
