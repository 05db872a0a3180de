// The table of options that `rutile sim --set` and run files can set by name.

#include <fmt/core.h>

#include <algorithm>
#include <set>
#include <string>

#include "sim/options.h"

namespace rutile::sim {
namespace {

using Options = SimulationOptions;

// Defines a NamedOption for a numeric field of SimulationOptions.
#define RUTILE_SIM_NUMBER(name, description, simplest, field)                     \
  NamedOption {                                                                   \
    name, description, simplest,                                                  \
        [](const Options& o) { return static_cast<std::int64_t>(o.field); },      \
        [](Options* o, std::int64_t value) {                                      \
          o->field = static_cast<std::remove_cvref_t<decltype(o->field)>>(value); \
        }                                                                         \
  }
// Defines a NamedOption for a Duration field. Its value is given in microseconds.
#define RUTILE_SIM_TIME(name, description, simplest, field)                                \
  NamedOption {                                                                            \
    name, description, simplest, [](const Options& o) { return ToMicroseconds(o.field); }, \
        [](Options* o, std::int64_t value) { o->field = Microseconds(value); }             \
  }

std::int64_t MaskOf(const std::vector<std::size_t>& nodes) {
  std::int64_t mask = 0;
  for (const std::size_t node : nodes) mask |= std::int64_t{1} << node;
  return mask;
}

NamedOption NodesOption() {
  return {"nodes", "number of nodes", 3,
          [](const Options& o) { return static_cast<std::int64_t>(o.cluster.machines.size()); },
          [](Options* o, std::int64_t value) {
            o->cluster.machines.resize(
                static_cast<std::size_t>(std::clamp<std::int64_t>(value, 1, kMaxSimulatedNodes)));
            const auto is_removed = [&](std::size_t node) {
              return node >= o->cluster.machines.size();
            };
            std::erase_if(o->dead, is_removed);
            std::erase_if(o->faults.expendable, is_removed);
            const std::size_t needed = o->cluster.replicas + o->faults.expendable.size() + 1;
            if (o->cluster.machines.size() < needed) o->turnover.leaves = false;
          }};
}

NamedOption DeadOption() {
  return {"dead", "bit mask of the nodes that stay down after the faults end", 0,
          [](const Options& o) { return MaskOf(o.dead); },
          [](Options* o, std::int64_t value) {
            o->dead.clear();
            for (std::size_t i = 0; i < o->cluster.machines.size(); ++i) {
              if (((value >> i) & 1) != 0) o->dead.push_back(i);
            }
          }};
}

NamedOption SyncOption() {
  return {"sync-us", "maximum sync latency of each disk", 200,
          [](const Options& o) { return ToMicroseconds(o.cluster.machines[0].disk.sync.max); },
          [](Options* o, std::int64_t value) {
            for (Machine::Options& machine : o->cluster.machines) {
              machine.disk.sync = {std::min(machine.disk.sync.min, Microseconds(value)),
                                   Microseconds(value)};
            }
          }};
}

NamedOption TurnoverOption() {
  return {"turnover", "nodes join, drain and are decommissioned, and the balancer runs", 0,
          [](const Options& o) { return std::int64_t{o.turnover.joins}; },
          [](Options* o, std::int64_t value) {
            if (value != 0) return;
            o->turnover = {};
            o->cluster.balance.plan_interval = {};
          }};
}

NamedOption ApplyThreadsOption() {
  return {"apply-threads", "number of apply executors of each node", 1,
          [](const Options& o) { return static_cast<std::int64_t>(o.cluster.apply_threads); },
          [](Options* o, std::int64_t value) {
            o->cluster.apply_threads =
                static_cast<std::size_t>(std::clamp<std::int64_t>(value, 1, 16));
          }};
}

std::vector<NamedOption> ApplyOptions() {
  return {
      ApplyThreadsOption(),
      RUTILE_SIM_TIME("apply-delay-us", "how long a follower may delay applying entries", 0,
                      cluster.replica.follower_apply_delay),
      RUTILE_SIM_NUMBER("blocking-pool", "a single apply executor hands off its blocking steps", 0,
                        cluster.has_blocking_executors),
  };
}

NamedOption SqlClientsOption() {
  return {"sql-clients", "number of clients that run coprocessor queries; 0 also disables imports",
          0, [](const Options& o) { return static_cast<std::int64_t>(o.sql_clients); },
          [](Options* o, std::int64_t value) {
            o->sql_clients = static_cast<std::size_t>(value);
            o->transactions.keys_are_rows = value > 0;
          }};
}

// Most simulated imports exceed such a small batch, and holds expire while faults last.
NamedOption IngestSstsOption() {
  return {
      "ingest-ssts", "the imports of sql-clients are ingested as SSTs", 0,
      [](const Options& o) { return static_cast<std::int64_t>(o.cluster.has_import_executors); },
      [](Options* o, std::int64_t value) {
        o->cluster.has_import_executors = value != 0;
        o->cluster.imports = {};
        if (value != 0) o->cluster.imports = {.batch_bytes = 64, .ttl = Seconds(8)};
      }};
}

NamedOption FeedClientsOption() {
  return {"feed-clients", "number of change feed consumers; 0 also disables large transactions", 0,
          [](const Options& o) { return static_cast<std::int64_t>(o.feeds.clients); },
          [](Options* o, std::int64_t value) {
            o->feeds.clients = static_cast<std::size_t>(value);
            o->transactions.large_keys = value > 0 ? 30 : 0;
          }};
}

std::vector<NamedOption> FeedOptions() {
  return {
      FeedClientsOption(),
      RUTILE_SIM_NUMBER("raw-history", "raw writes have timestamps and a history", 0,
                        cluster.keeps_raw_history),
      RUTILE_SIM_NUMBER("feed-memory-bytes", "a node's memory for change feeds", 256 << 20,
                        cluster.feed_memory_bytes),
      RUTILE_SIM_TIME("feed-gc-ttl-us", "TTL of a consumer's GC barrier; 0 means none", 600'000'000,
                      feeds.gc_ttl),
      RUTILE_SIM_TIME("feed-fault-us", "maximum time between the faults of a consumer",
                      1'000'000'000, feeds.fault_interval),
  };
}

NamedOption ZonesOption() {
  return {"zones", "number of zones, among which the nodes take turns; 0 means no labels", 0,
          [](const Options& o) {
            std::set<std::string> zones;
            for (const placement::Labels& labels : o.cluster.labels) zones.insert(ZoneOf(labels));
            return static_cast<std::int64_t>(zones.size() - zones.count(""));
          },
          [](Options* o, std::int64_t value) {
            o->cluster.labels = EvenZones(static_cast<std::size_t>(value));
          }};
}

NamedOption ZoneLabelOption() {
  return {
      "zone-label", "0 labels the zones `zone`; 1 and 2 use another name and no default rule", 0,
      [](const Options& o) {
        return std::ranges::find(kZoneLabels, o.cluster.zone_label) - kZoneLabels.begin();
      },
      [](Options* o, std::int64_t value) {
        o->cluster.zone_label = kZoneLabels[static_cast<std::size_t>(value) % kZoneLabels.size()];
      }};
}

std::vector<NamedOption> SiteOptions() {
  return {
      ZonesOption(),
      ZoneLabelOption(),
      RUTILE_SIM_NUMBER("detours", "nodes route around broken links", 1, cluster.has_detours),
      RUTILE_SIM_NUMBER("cut-links", "number of cut-link faults", 0, faults.cut_links),
      RUTILE_SIM_NUMBER("slow-links", "number of slow-link faults", 0, faults.slow_links),
      RUTILE_SIM_NUMBER("zone-outages", "number of zone-outage faults", 0, faults.zone_outages),
      RUTILE_SIM_NUMBER("wrong-clocks", "number of wrong-clock faults", 0, faults.wrong_clocks),
      RUTILE_SIM_NUMBER("relabelings", "how often a node changes its zone", 0, faults.relabelings),
      RUTILE_SIM_NUMBER("rule-changes", "how often the placement rules change", 0,
                        faults.rule_changes),
      RUTILE_SIM_NUMBER("outage-drill", "zones and nodes are stopped to test the status", 0,
                        drills.outages),
      RUTILE_SIM_NUMBER("link-drills",
                        "number of timed failovers from a broken link and a frozen node", 0,
                        drills.links),
      RUTILE_SIM_NUMBER("rule-drill", "an unsatisfiable rule is set after the recovery", 0,
                        drills.unsatisfiable_rule),
  };
}

std::vector<NamedOption> TransactionOptions() {
  return {
      SqlClientsOption(),
      IngestSstsOption(),
      RUTILE_SIM_NUMBER("txn-clients", "number of transactional clients", 0, transactions.clients),
      RUTILE_SIM_NUMBER("txn-accounts", "number of bank accounts, at least two", 2,
                        transactions.accounts),
      RUTILE_SIM_NUMBER("txn-keys", "number of other transactional keys", 2, transactions.keys),
      RUTILE_SIM_TIME("txn-think-us", "maximum think time of a transactional client", 400'000,
                      transactions.max_think),
      RUTILE_SIM_TIME("txn-timeout-us", "timeout of a transactional client", 2'000'000,
                      transactions.timeout),
      RUTILE_SIM_TIME("txn-ttl-us", "lock TTL", 3'000'000, transactions.lock_ttl),
      RUTILE_SIM_NUMBER("txn-batch-keys", "maximum keys per transactional request", 256,
                        transactions.batch_keys),
      RUTILE_SIM_NUMBER("txn-long-percent", "percentage of long values in transactions", 0,
                        transactions.long_value_percent),
      RUTILE_SIM_NUMBER("txn-death-percent", "percentage of commits whose client dies", 0,
                        transactions.death_percent),
      RUTILE_SIM_NUMBER("txn-readers-pass", "readers bypass locks", 0, transactions.readers_pass),
      RUTILE_SIM_NUMBER("txn-follower-reads", "followers serve transactional reads", 0,
                        transactions.follower_reads),
      RUTILE_SIM_NUMBER("txn-pessimistic-percent", "percentage of pessimistic transactions", 0,
                        transactions.pessimistic_percent),
      RUTILE_SIM_NUMBER("txn-memory-lock-bytes",
                        "memory for a region's in-memory pessimistic locks", 0,
                        cluster.memory_locks.max_region_bytes),
      RUTILE_SIM_NUMBER("txn-async-percent", "percentage of transactions that try async commit", 0,
                        transactions.async_percent),
      RUTILE_SIM_NUMBER("txn-one-phase-percent", "percentage of transactions that try 1PC", 0,
                        transactions.one_phase_percent),
      RUTILE_SIM_NUMBER("txn-async-keys", "maximum keys of an async commit", 256,
                        transactions.async_keys),
      RUTILE_SIM_TIME("txn-window-us", "how far ahead a store may choose a commit_ts", 2'000'000,
                      transactions.commit_window),
      RUTILE_SIM_TIME("txn-mistakes-us", "time between unfounded rollbacks; 0 means none", 0,
                      transactions.mistake_interval),
      RUTILE_SIM_TIME("garbage-interval-us", "time between GC rounds; 0 disables GC", 0,
                      gc.interval),
      RUTILE_SIM_TIME("garbage-life-us", "GC life time", 10'000'000, gc.life),
      RUTILE_SIM_NUMBER("garbage-batch-locks", "locks per scan when GC resolves locks", 256,
                        gc.batch_locks),
      RUTILE_SIM_TIME("garbage-timeout-us", "timeout of a GC round", 2'000'000, gc.timeout),
      RUTILE_SIM_TIME("garbage-notice-us", "delay before a node uses a new safe point", 0,
                      cluster.gc.safe_point_delay),
      RUTILE_SIM_NUMBER("garbage-share", "GC scans a region if 1 in N records may be obsolete",
                        1000, cluster.gc.scan_one_in),
      RUTILE_SIM_TIME("compaction-interval-us", "mean time between compactions; 0 disables them", 0,
                      compactions.interval),
      RUTILE_SIM_NUMBER("garbage-look", "records that GC scans per batch", 4096,
                        cluster.gc.region.scan_records),
      RUTILE_SIM_NUMBER("garbage-remove", "records that GC removes per batch", 4096,
                        cluster.gc.region.remove_records),
  };
}

std::vector<NamedOption> WalOptions() {
  return {
      RUTILE_SIM_NUMBER("segment-bytes", "size of a log segment", 1 << 20,
                        cluster.wal.segment_bytes),
      RUTILE_SIM_NUMBER("max-segments", "maximum log segments", 6, cluster.wal.max_segments),
      RUTILE_SIM_NUMBER("max-index-bytes", "maximum memory of the log's index", 256 << 20,
                        cluster.wal.max_index_bytes),
      RUTILE_SIM_NUMBER("max-region-log-bytes", "maximum log of one region", 256 << 20,
                        cluster.wal.max_region_bytes),
      RUTILE_SIM_NUMBER("spare-segments", "log segments kept for reuse", 2,
                        cluster.wal.spare_segments),
      RUTILE_SIM_NUMBER("log-streams", "number of log streams", 1, cluster.log_streams),
      RUTILE_SIM_NUMBER("log-streams-change", "the number of log streams changes on restart", 0,
                        cluster.log_streams_change),
      RUTILE_SIM_NUMBER("compress-from-bytes", "minimum size of a compressed log entry", 4096,
                        cluster.wal.compress_from_bytes),
  };
}

std::vector<NamedOption> GeneralOptions() {
  return {
      NodesOption(),
      DeadOption(),
      SyncOption(),
      TurnoverOption(),
      RUTILE_SIM_NUMBER("replicas", "initial number of replicas", 3, cluster.replicas),
      RUTILE_SIM_TIME("split-interval-us", "mean time between split attempts; 0 disables them", 0,
                      splits.interval),
      RUTILE_SIM_NUMBER("merge-percent", "percentage of split attempts that merge instead", 0,
                        splits.merge_percent),
      RUTILE_SIM_NUMBER("moves", "additional membership changes and leader transfers", 0,
                        faults.reconfigurations),
      RUTILE_SIM_NUMBER("disk-faults", "additional transient disk faults", 0, faults.disk_faults),
      RUTILE_SIM_NUMBER("disk-probes", "idle nodes test their disks", 0, cluster.probes_disks),
      RUTILE_SIM_NUMBER("load-faults", "write stalls and overloads", 0, faults.load_faults),
      RUTILE_SIM_NUMBER("lacks", "additional no-descriptors faults", 0, faults.descriptor_faults),
      RUTILE_SIM_NUMBER("bad-blocks", "additional bad blocks", 0, faults.bad_blocks),
      RUTILE_SIM_NUMBER("spread-bad-blocks", "they are on several nodes", 0,
                        faults.spreads_bad_blocks),
      RUTILE_SIM_TIME("faulty-us", "length of the fault phase", 20'000'000, faulty_time),
      RUTILE_SIM_NUMBER("clients", "number of register clients", 2, registers.clients),
      RUTILE_SIM_NUMBER("keys", "number of registers", 1, registers.keys),
      RUTILE_SIM_TIME("think-us", "maximum think time of a client", 50'000, registers.max_think),
      RUTILE_SIM_TIME("timeout-us", "client timeout", 2'000'000, registers.timeout),
      RUTILE_SIM_NUMBER("read-percent", "percentage of reads", 50, registers.read_percent),
      RUTILE_SIM_NUMBER("fresh-percent", "write-once key operations", 0, registers.fresh_percent),
      RUTILE_SIM_NUMBER("value-bytes", "size of values", 16, registers.value_bytes),
      RUTILE_SIM_NUMBER("follower-reads", "followers serve reads", 0, registers.follower_reads),
      RUTILE_SIM_NUMBER("timestamp-clients", "number of TSO clients", 0, timestamps.clients),
      RUTILE_SIM_NUMBER("loss", "messages lost, per million", 0, cluster.network.loss_per_million),
      RUTILE_SIM_NUMBER("duplicate", "messages duplicated, per million", 0,
                        cluster.network.duplicate_per_million),
      RUTILE_SIM_NUMBER("in-order", "links deliver in order", 1, cluster.network.in_order),
      RUTILE_SIM_TIME("delay-us", "maximum link delay", 500, cluster.network.max_delay),
      RUTILE_SIM_NUMBER("kept-entries", "entries kept after log compaction", 10'000,
                        cluster.replica.kept_log_entries),
      RUTILE_SIM_NUMBER("cached-bytes", "size of the entry cache", 1 << 20,
                        cluster.replica.cached_log_bytes),
      RUTILE_SIM_NUMBER("log-memory-bytes", "memory quota of a node's log path", 256 << 20,
                        cluster.replica.log_memory_bytes),
      RUTILE_SIM_NUMBER("append-bytes", "maximum size of an append message", 1 << 16,
                        cluster.replica.max_append_bytes),
      RUTILE_SIM_NUMBER("inflight", "maximum in-flight messages per follower", 256,
                        cluster.replica.max_inflight_messages),
      RUTILE_SIM_NUMBER("apply-bytes", "maximum size of an apply batch", 4 << 20,
                        cluster.replica.max_apply_batch_bytes),
      RUTILE_SIM_NUMBER("snapshot-bytes", "size of a snapshot chunk", 4096,
                        cluster.replica.snapshot_chunk_bytes),
      RUTILE_SIM_TIME("collect-us", "time between log compactions", 1'000'000,
                      cluster.replica.log_compaction_interval),
      RUTILE_SIM_TIME("lease-us", "lease duration", 800'000, cluster.replica.lease),
      RUTILE_SIM_NUMBER("early-apply", "a leader applies entries before it has persisted them", 0,
                        cluster.replica.apply_before_durable),
      RUTILE_SIM_NUMBER("buggify", "percentage of buggify points that are enabled", 0,
                        buggify_percent),
      RUTILE_SIM_NUMBER("quiet-groups", "idle regions hibernate", 0,
                        cluster.replica.hibernate_regions),
      RUTILE_SIM_NUMBER("lease-reads", "leaders serve lease reads", 1, cluster.replica.lease_reads),
  };
}

}  // namespace

const std::vector<NamedOption>& NamedOptions() {
  static const auto* const options = [] {
    auto* const all = new std::vector<NamedOption>(GeneralOptions());
    for (const NamedOption& option : WalOptions()) all->push_back(option);
    for (const NamedOption& option : ApplyOptions()) all->push_back(option);
    for (const NamedOption& option : TransactionOptions()) all->push_back(option);
    for (const NamedOption& option : FeedOptions()) all->push_back(option);
    for (const NamedOption& option : SiteOptions()) all->push_back(option);
    return all;
  }();
  return *options;
}

#undef RUTILE_SIM_NUMBER
#undef RUTILE_SIM_TIME

Status SetOption(std::string_view name, std::int64_t value, SimulationOptions* options) {
  std::string names;
  for (const NamedOption& option : NamedOptions()) {
    names.append("\n  ").append(option.name).append(": ").append(option.description);
    if (option.name != name) continue;
    if (value < 0) {
      return Status(Code::kInvalidArgument,
                    std::string(name) + ": expected a number of at least 0");
    }
    option.set(options, value);
    if (option.get(*options) != value) {
      return Status(Code::kInvalidArgument, fmt::format("{}: {} is out of range", name, value));
    }
    return {};
  }
  return Status(Code::kInvalidArgument,
                "unknown option '" + std::string(name) + "', expected one of:" + names);
}

}  // namespace rutile::sim
