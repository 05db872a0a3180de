#include "sim/options.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "base/check.h"

namespace rutile::sim {
namespace {

// Returns one of `values`, chosen uniformly at random.
template <class T>
T OneOf(Random& random, std::initializer_list<T> values) {
  return values.begin()[random.Below(values.size())];
}

Machine::Options DrawMachine(Random& random) {
  Machine::Options machine;
  machine.clock.drift_ppm = static_cast<std::int64_t>(random.Below(20'001)) - 10'000;
  machine.clock.wall_offset_ms = static_cast<std::int64_t>(random.Below(2001)) - 1000;
  machine.disk.sector_bytes = OneOf<std::size_t>(random, {512, 4096});
  machine.disk.sync = {Microseconds(50),
                       OneOf(random, {Microseconds(200), Milliseconds(5), Milliseconds(50)})};
  machine.disk.write = {Duration(0), Microseconds(50)};
  machine.disk.read = {Duration(0), Microseconds(50)};
  machine.executors.max_dispatch = OneOf(random, {Microseconds(5), Microseconds(200)});
  return machine;
}

LinkOptions DrawNetwork(Random& random) {
  LinkOptions network;
  network.max_delay =
      OneOf(random, {Microseconds(200), Milliseconds(2), Milliseconds(2), Milliseconds(30)});
  if (random.OneIn(2)) {
    network.loss_per_million = static_cast<std::uint32_t>(random.Below(100'000));
    network.duplicate_per_million = static_cast<std::uint32_t>(random.Below(100'000));
    network.in_order = random.OneIn(2);
  }
  return network;
}

// Draws the size limits. Small limits exercise code that is rarely reached otherwise.
void DrawLimits(Random& random, Cluster::Options* options) {
  options->wal.segment_bytes = OneOf<std::uint64_t>(random, {8192, 32'768, 128 << 10});
  // All three limits come from one draw. With the last ones, peers mostly catch up from the log.
  const std::size_t log_limits = random.Below(4);
  options->wal.max_segments = std::array{3, 6, 6, 64}[log_limits];
  if (log_limits == 1) options->wal.max_index_bytes = 32 << 10;
  if (log_limits == 2) options->wal.max_region_bytes = options->wal.segment_bytes;
  options->wal.spare_segments = OneOf(random, {0, 2});
  store::ReplicaOptions& replica = options->replica;
  replica.kept_log_entries = OneOf<std::uint64_t>(random, {5, 100, 10'000});
  replica.cached_log_bytes = OneOf<std::size_t>(random, {1024, 1 << 20});
  replica.max_append_bytes = OneOf<std::size_t>(random, {512, 1 << 16});
  replica.max_inflight_messages = OneOf<std::size_t>(random, {1, 4, 256});
  // If each entry takes a round trip, a leader must not accumulate writes whose clients have
  // already timed out.
  replica.max_waiting_writes = 100;
  replica.max_apply_batch_bytes = OneOf<std::size_t>(random, {1, 4096, 4 << 20});
  // With smaller chunks a snapshot would outlast the run, because each chunk waits for its reply.
  replica.snapshot_chunk_bytes = OneOf<std::size_t>(random, {2048, 8192});
  replica.snapshot_window = OneOf<std::uint64_t>(random, {1, 8});
  replica.max_snapshots_per_store = replica.snapshot_window == 1 ? 2 : 1;
  replica.log_compaction_interval = OneOf(random, {Milliseconds(100), Seconds(1)});
  replica.apply_before_durable = !random.OneIn(4);
  replica.lease_reads = !random.OneIn(4);
  if (!random.OneIn(5)) return;
  // One run in five uses the smallest possible limits: one entry per message, page and batch, a
  // cache that holds one or two entries, and constant log compaction.
  replica.kept_log_entries = OneOf<std::uint64_t>(random, {0, 1, 2});
  replica.cached_log_bytes = OneOf<std::size_t>(random, {0, 100});
  replica.max_append_bytes = 1;
  replica.max_inflight_messages = OneOf<std::size_t>(random, {1, 2});
  replica.max_apply_batch_bytes = 1;
  replica.snapshot_chunk_bytes = 2048;
  replica.log_compaction_interval = OneOf(random, {Milliseconds(1), Milliseconds(20)});
}

void DrawFaultKinds(Random& random, std::size_t nodes, SimulationOptions* options) {
  FaultScriptOptions& script_options = options->faults;
  // Enable between 10% and 90% of the fault kinds, each with a random weight.
  const std::uint64_t percent = OneOf<std::uint64_t>(random, {10, 30, 50, 90});
  for (const FaultKind& kind : kFaultKinds) {
    if (kind.fault == Fault::kMembers) continue;  // See DrawReconfigurations().
    if (IsSiteFault(kind.fault)) continue;        // See DrawSites().
    if (random.Below(100) >= percent) continue;
    script_options.faults.push_back({kind.fault, static_cast<std::uint32_t>(1 + random.Below(8))});
  }
  script_options.mean_interval =
      OneOf(random, {Milliseconds(200), Milliseconds(500), Seconds(1), Seconds(3)});
  script_options.max_span = OneOf(random, {Milliseconds(500), Seconds(3), Seconds(6), Seconds(15)});
  script_options.max_drift_ppm = OneOf(random, {10'000, 10'000, 50'000, 100'000});
  store::ReplicaOptions& replica = options->cluster.replica;
  // With this much drift, only a shorter lease ends before followers may vote again.
  if (script_options.max_drift_ppm == 100'000) replica.lease = Milliseconds(650);
  script_options.freeze_monotonic = !replica.lease_reads;
  // Choose a minority of expendable nodes. Their disks may be damaged permanently, and some of them
  // stay down after the faults end.
  for (std::size_t i = 0; i < (nodes - 1) / 2; ++i) {
    const std::size_t node = random.Below(nodes);
    if (std::count(script_options.expendable.begin(), script_options.expendable.end(), node) == 0) {
      script_options.expendable.push_back(node);
      if (random.OneIn(3)) options->dead.push_back(node);
    }
  }
}

// Adds at least one node without a replica of the user regions, and draws the number of membership
// changes and leader transfers.
//
// This function and the following ones each use their own generator, so that the other options of a
// seed do not depend on them.
void DrawReconfigurations(std::uint64_t seed, SimulationOptions* options) {
  SeededRandom random(seed ^ 0x30E5u);
  options->cluster.replicas = options->cluster.machines.size();
  const std::size_t extra_nodes = OneOf<std::size_t>(random, {1, 1, 1, 2});
  for (std::size_t i = 0; i < extra_nodes; ++i)
    options->cluster.machines.push_back(DrawMachine(random));
  const auto seconds = static_cast<std::size_t>(ToSeconds(options->faulty_time));
  options->faults.reconfigurations = 2 + seconds / OneOf<std::size_t>(random, {1, 3, 10});
}

// Makes nodes join, drain and be decommissioned in every run, and enables the balancer.
void DrawTurnover(std::uint64_t seed, SimulationOptions* options) {
  SeededRandom random(seed ^ 0x7042Fu);
  // A region may shrink to a single voter only if no node is expendable, so some runs have none.
  if (random.OneIn(4)) {
    options->faults.expendable.clear();
    options->dead.clear();
  }
  Cluster::Options& cluster = options->cluster;
  cluster.founders = cluster.machines.size();
  // Add enough nodes to replace the decommissioned one even if all expendable nodes are lost.
  const std::size_t needed = cluster.replicas + options->faults.expendable.size() + 1;
  do {
    cluster.machines.push_back(DrawMachine(random));
  } while (cluster.machines.size() < needed);
  cluster.balance = {.plan_interval = OneOf(random, {Seconds(1), Seconds(3)}),
                     .max_down_time = OneOf(random, {Seconds(3), Seconds(10), Seconds(60)})};
  options->turnover = {.joins = true, .drains = true, .leaves = true};
}

void DrawTransactions(std::uint64_t seed, TransactionWorkload::Options* options) {
  SeededRandom random(seed ^ 0x7A45u);
  options->clients = OneOf<std::size_t>(random, {1, 2, 4});
  options->accounts = OneOf<std::size_t>(random, {2, 5});
  options->keys = OneOf<std::size_t>(random, {2, 6});
  options->max_think = OneOf(random, {Milliseconds(50), Milliseconds(400)});
  options->timeout = OneOf(random, {Milliseconds(300), Seconds(1), Seconds(2)});
  options->lock_ttl = OneOf(random, {Milliseconds(100), Milliseconds(500), Seconds(3)});
  // A small batch size forces one request per key even if all keys are in one region.
  options->batch_keys = OneOf<std::size_t>(random, {1, 1, 2, 256});
  options->long_value_percent = OneOf<std::uint64_t>(random, {0, 20});
  options->death_percent = OneOf<std::uint64_t>(random, {0, 5, 25});
  options->readers_pass = random.OneIn(2);
  options->follower_reads = random.OneIn(2);
  options->pessimistic_percent = OneOf<std::uint64_t>(random, {0, 30, 50, 90});
  options->async_percent = OneOf<std::uint64_t>(random, {0, 50, 90});
  options->one_phase_percent = OneOf<std::uint64_t>(random, {0, 20, 60});
  options->async_keys = OneOf<std::size_t>(random, {2, 256, 256});
  options->commit_window = OneOf(random, {Milliseconds(1), Milliseconds(20), Seconds(2)});
}

// Draws where pessimistic locks are kept: all in the Raft log, only a few in memory, or in memory
// up to the default limit.
void DrawMemoryLocks(std::uint64_t seed, txn::MemoryLocks::Options* options) {
  SeededRandom random(seed ^ 0x10C5u);
  const std::size_t usual = options->max_region_bytes;
  options->max_region_bytes = OneOf<std::size_t>(random, {0, 500, usual, usual});
}

void DrawGc(std::uint64_t seed, SimulationOptions* all) {
  SeededRandom random(seed ^ 0x6A4Bu);
  kv::RegionGc::Options& region_gc = all->cluster.gc.region;
  region_gc.scan_records = OneOf<std::size_t>(random, {1, 4096});
  region_gc.remove_records = OneOf<std::size_t>(random, {1, 4096});
  GcWorkload::Options* const options = &all->gc;
  options->interval = OneOf(random, {Duration(), Milliseconds(200), Seconds(1), Seconds(3)});
  options->life = OneOf(random, {Milliseconds(300), Seconds(2), Seconds(10)});
  options->batch_locks = OneOf<std::size_t>(random, {1, 2, 256});
  options->timeout = OneOf(random, {Milliseconds(300), Seconds(2)});
  all->cluster.gc.scan_one_in = OneOf<std::uint64_t>(random, {1, 4, 20});
  all->compactions.interval = OneOf(random, {Duration(), Milliseconds(30), Milliseconds(500)});
  all->cluster.gc.safe_point_delay = OneOf(random, {Duration(), Milliseconds(300), Seconds(3)});
}

// In one run of four, shrinks a node's log memory quota to little more than what clients have in
// flight when the cluster is healthy.
void DrawLogMemory(std::uint64_t seed, SimulationOptions* options) {
  SeededRandom random(seed ^ 0x4D1Eu);
  if (!random.OneIn(4)) return;
  const std::size_t multiplier = OneOf<std::size_t>(random, {2, 4, 16});
  const RegisterWorkload::Options& workload = options->registers;
  constexpr std::size_t kTransactionBytes = 2000;
  options->cluster.replica.log_memory_bytes =
      4000 + multiplier * workload.clients * (workload.value_bytes + 150) +
      multiplier * options->transactions.clients * kTransactionBytes;
}

// Makes regions split and merge in every run.
void DrawSplits(std::uint64_t seed, Splits::Options* options) {
  SeededRandom random(seed ^ 0x5B117u);
  options->interval = OneOf(random, {Milliseconds(100), Milliseconds(300), Seconds(2)});
  options->max_regions = OneOf<std::size_t>(random, {2, 4, 8});
  options->merge_percent = OneOf<std::uint64_t>(random, {20, 40, 60});
}

// Gives some disks a quota or copy-on-write behavior, which matters when they are full. In some
// runs, nodes also run out of file descriptors, and are stalled or overloaded.
void DrawResourceExhaustion(std::uint64_t seed, SimulationOptions* options) {
  SeededRandom random(seed ^ 0x1ACCu);
  for (Machine::Options& machine : options->cluster.machines) {
    machine.disk.has_quota = random.OneIn(4);
    machine.disk.copies_on_write = random.OneIn(3);
  }
  options->faults.descriptor_faults = OneOf<std::size_t>(random, {0, 0, 1, 4});
  options->faults.load_faults = OneOf<std::size_t>(random, {0, 0, 2, 6});
}

// Draws options that matter only if the run has change feed consumers.
void DrawFeeds(std::uint64_t seed, SimulationOptions* options) {
  SeededRandom random(seed ^ 0xFEED5u);
  // In a round of 10 ms, a region sends at most 1/16 of the memory limit. The small limit lets it
  // send twice what the register clients write, or no consumer could ever keep up with them.
  const RegisterWorkload::Options& raw = options->registers;
  const auto calls = raw.clients * 20 / static_cast<std::size_t>(ToMilliseconds(raw.max_think));
  const std::size_t round_bytes = (calls + 1) * (2 * raw.value_bytes + 200);
  const std::size_t small = std::max<std::size_t>(32 << 10, 32 * round_bytes);
  options->cluster.feed_memory_bytes = OneOf<std::size_t>(random, {small, 256 << 20});
  options->feeds.gc_ttl = OneOf(random, {Duration(), Seconds(5), Seconds(600)});
  options->feeds.fault_interval = OneOf(random, {Seconds(2), Seconds(10), Seconds(30)});
}

// Draws how entries are applied. Five runs in eight have all of production's settings.
void DrawApply(std::uint64_t seed, Cluster::Options* options) {
  SeededRandom random(seed ^ 0xA991Fu);
  store::ReplicaOptions& replica = options->replica;
  options->apply_threads = OneOf<std::size_t>(random, {1, 2, 4});
  if (random.Below(8) < 5) {
    const store::ReplicaOptions defaults;
    options->has_blocking_executors = true;
    replica.follower_apply_delay = kProductionApplyDelay;
    replica.apply_before_durable = defaults.apply_before_durable;
    replica.max_apply_batch_bytes = defaults.max_apply_batch_bytes;
    return;
  }
  options->has_blocking_executors = random.OneIn(2);
  replica.follower_apply_delay =
      OneOf(random, {Duration(), Milliseconds(1), Milliseconds(50), kProductionApplyDelay});
}

// Draws the optional workloads and faults independently, so that every combination occurs.
void DrawFeatures(std::uint64_t seed, SimulationOptions* options) {
  SeededRandom random(seed ^ 0xFEA7u);
  const auto draw = [&](std::string_view name, std::initializer_list<std::int64_t> values) {
    const Status status = SetOption(name, OneOf(random, values), options);
    RUTILE_CHECK(status.ok(), status.ToString());
  };
  draw("sql-clients", {0, 0, 0, 0, 1, 2});
  draw("ingest-ssts", {0, 1, 1});
  draw("feed-clients", {0, 0, 0, 0, 2, 3});
  draw("raw-history", {0, 0, 1});
  draw("disk-faults", {0, 0, 0, 4});
  draw("disk-probes", {0, 1, 1});
  draw("txn-mistakes-us", {0, 0, 20'000, 500'000});
}

// Draws the topology, the site faults and the drills.
void DrawSites(std::uint64_t seed, SimulationOptions* options) {
  SeededRandom random(seed ^ 0x517E5u);
  Cluster::Options& cluster = options->cluster;
  cluster.labels = DrawLabels(random);
  // Without detours, Raft itself meets lasting partial partitions.
  cluster.has_detours = !random.OneIn(3);
  FaultScriptOptions& faults = options->faults;
  faults.cut_links = OneOf<std::size_t>(random, {0, 0, 1, 4});
  faults.slow_links = OneOf<std::size_t>(random, {0, 0, 1, 3});
  faults.wrong_clocks = OneOf<std::size_t>(random, {0, 0, 1, 3});
  if (!cluster.labels.empty()) {
    faults.zone_outages = OneOf<std::size_t>(random, {0, 0, 1, 2});
    faults.relabelings = OneOf<std::size_t>(random, {0, 0, 1, 3});
    faults.rule_changes = OneOf<std::size_t>(random, {0, 2, 6});
  }
  // If almost no log is kept, every failover waits for a snapshot.
  if (random.OneIn(3) && cluster.replica.kept_log_entries >= 100) {
    options->drills = {.outages = !random.OneIn(3),
                       .links = random.Below(2),
                       .unsatisfiable_rule = random.OneIn(3)};
  }
  if (!cluster.labels.empty()) {
    cluster.zone_label = kZoneLabels[SeededRandom(seed ^ 0x1ABE1u).Below(kZoneLabels.size())];
  }
  // A large cluster costs as much as many small ones, so only short runs have one.
  if (options->faulty_time > Seconds(20)) return;
  const std::size_t nodes =
      random.OneIn(48) ? kMaxSimulatedNodes : OneOf<std::size_t>(random, {0, 0, 9});
  while (cluster.machines.size() < nodes) cluster.machines.push_back(DrawMachine(random));
}

}  // namespace

SimulationOptions DrawOptions(std::uint64_t seed, std::function<void(const std::string&)> log) {
  // This generator is separate from the world's, so that adding an option does not change the
  // random numbers drawn during the run.
  SeededRandom random(seed ^ 0x5EED0F0B710E5u);
  SimulationOptions options;
  const std::size_t nodes = OneOf<std::size_t>(random, {1, 3, 3, 3, 3, 3, 3, 5});
  for (std::size_t i = 0; i < nodes; ++i) options.cluster.machines.push_back(DrawMachine(random));
  options.cluster.network = DrawNetwork(random);
  DrawLimits(random, &options.cluster);
  options.cluster.log = std::move(log);
  DrawFaultKinds(random, nodes, &options);
  options.faulty_time = OneOf(random, {Seconds(20), Seconds(60), Seconds(60)});
  options.registers.clients = OneOf<std::size_t>(random, {2, 4, 8});
  options.registers.keys = OneOf<std::size_t>(random, {1, 3, 10});
  options.registers.max_think = OneOf(random, {Milliseconds(5), Milliseconds(50)});
  // Clients with a short timeout switch to another node while an old leader still serves others.
  options.registers.timeout = OneOf(random, {Milliseconds(100), Milliseconds(500), Seconds(2)});
  options.registers.read_percent = OneOf<std::uint64_t>(random, {20, 50, 90});
  options.registers.fresh_percent = OneOf<std::uint64_t>(random, {0, 10, 40});
  options.registers.value_bytes = OneOf<std::size_t>(random, {16, 16, 2000});
  options.registers.follower_reads = random.OneIn(2);
  options.buggify_percent = OneOf<std::uint64_t>(random, {0, 25, 50});
  DrawReconfigurations(seed, &options);
  DrawTurnover(seed, &options);
  options.cluster.replica.hibernate_regions = !SeededRandom(seed ^ 0x5133Bu).OneIn(4);
  DrawTransactions(seed, &options.transactions);
  DrawMemoryLocks(seed, &options.cluster.memory_locks);
  DrawGc(seed, &options);
  DrawLogMemory(seed, &options);
  DrawResourceExhaustion(seed, &options);
  DrawSplits(seed, &options.splits);
  DrawFeeds(seed, &options);
  DrawApply(seed, &options.cluster);
  DrawFeatures(seed, &options);
  DrawSites(seed, &options);
  SeededRandom blocks(seed ^ 0xB10C4u);
  if (!options.faults.expendable.empty())
    options.faults.bad_blocks = OneOf<std::size_t>(blocks, {0, 0, 1, 3});
  options.faults.spreads_bad_blocks = !blocks.OneIn(4);
  SeededRandom compression(seed ^ 0x124C4u);
  options.cluster.wal.compress_from_bytes = OneOf<std::size_t>(compression, {0, 1, 64, 4096});
  SeededRandom streams(seed ^ 0x57EA35u);
  options.cluster.log_streams = OneOf<std::size_t>(streams, {1, 1, 2, 3});
  options.cluster.log_streams_change = streams.OneIn(2);
  // If entries are sent almost one by one, recovery needs more time: the quorum may depend on a
  // follower that is ten thousand entries behind.
  const store::ReplicaOptions& replica = options.cluster.replica;
  const bool one_by_one = replica.max_append_bytes * replica.max_inflight_messages <= 1024;
  if (one_by_one) options.availability_limit = Seconds(600);
  return options;
}

std::string Describe(const SimulationOptions& options) {
  std::string text = fmt::format(
      "{} nodes, {} replicas, {} reconfigurations, faults:", options.cluster.machines.size(),
      options.cluster.replicas, options.faults.reconfigurations);
  for (const auto& [fault, weight] : options.faults.faults)
    text += " " + std::string(ToString(fault));
  const LinkOptions& network = options.cluster.network;
  text +=
      fmt::format("; loss {}%, delay up to {} us, {}", network.loss_per_million / 10'000,
                  ToMicroseconds(network.max_delay), network.in_order ? "in order" : "reordered");
  text += fmt::format(
      "; segments of {} bytes in {} streams{}, compression from {} bytes, {} entries kept, {} KiB "
      "of log memory, {} register and {} transactional clients, {}{}, up to {} regions, buggify "
      "{}%{}",
      options.cluster.wal.segment_bytes, options.cluster.log_streams,
      options.cluster.log_streams_change ? " at most" : "", options.cluster.wal.compress_from_bytes,
      options.cluster.replica.kept_log_entries, options.cluster.replica.log_memory_bytes >> 10,
      options.registers.clients, options.transactions.clients,
      options.gc.interval > Duration()
          ? fmt::format("GC life time {} ms", ToMilliseconds(options.gc.life))
          : std::string("no GC"),
      options.compactions.interval > Duration() ? ", compactions" : "", options.splits.max_regions,
      options.buggify_percent, options.cluster.replica.hibernate_regions ? ", hibernation" : "");
  text += fmt::format(
      "; {} apply threads, apply delay {} us, {} SQL clients{}, {} feed consumers{}, {} more disk "
      "faults",
      options.cluster.apply_threads, ToMicroseconds(options.cluster.replica.follower_apply_delay),
      options.sql_clients,
      options.sql_clients > 0 && options.cluster.has_import_executors ? ", ingestion" : "",
      options.feeds.clients, options.cluster.keeps_raw_history ? ", raw history" : "",
      options.faults.disk_faults);
  if (!options.cluster.labels.empty()) text += "; " + options.cluster.zone_label + "s:";
  for (std::size_t i = 0;
       i < std::min(options.cluster.labels.size(), options.cluster.machines.size()); ++i) {
    const std::string zone = ZoneOf(options.cluster.labels[i]);
    text += fmt::format(" {}", zone.empty() ? "none" : zone);
  }
  return text;
}

}  // namespace rutile::sim
