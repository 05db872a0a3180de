#include "sim/simulation.h"

#include <fmt/core.h>

#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "base/diagnostics/buggify.h"
#include "base/diagnostics/probe.h"
#include "codec/crc64.h"
#include "codec/keys.h"
#include "kv/gc/safe_point.h"
#include "kv/raw/raw_value.h"
#include "placement/cluster/cluster_version.h"
#include "sim/checkers/oracle.h"
#include "sim/checkers/snapshot_isolation.h"
#include "sim/run_file.h"
#include "sim/workloads/transaction_records.h"
#include "store/store.h"

namespace rutile::sim {
namespace {

// Returns an upper bound on request latency in a healthy cluster: a generous multiple of what its
// disks, links and threads need.
Duration NormalLatency(const SimulationOptions& options) {
  Duration sync = {}, dispatch = {};
  for (const Machine::Options& machine : options.cluster.machines) {
    sync = std::max(sync, machine.disk.sync.max + machine.disk.write.max);
    dispatch = std::max(dispatch, machine.executors.max_dispatch);
  }
  const Duration step = sync + options.cluster.network.max_delay + 4 * dispatch;
  // Each request may queue behind those of all other clients. A transaction has several requests in
  // flight.
  const auto clients = static_cast<Duration::rep>(
      options.registers.clients + 3 * options.transactions.clients + options.sql_clients);
  Duration normal = Milliseconds(100) + 4 * clients * step;
  // If almost no log is retained, a follower that misses one message needs a snapshot, and a
  // majority may need one at the same time. A lost snapshot chunk is resent after half a second.
  const bool snapshots = options.cluster.replica.kept_log_entries < options.registers.clients;
  if (snapshots) normal += Seconds(2);
  // A single voter outpaces learners that are sent one message at a time, so they lag permanently.
  // A follower read on such a learner times out before the client retries on the leader.
  const bool uses_follower_reads =
      options.registers.follower_reads || options.transactions.follower_reads;
  const bool learners_lag =
      uses_follower_reads && options.cluster.replica.max_inflight_messages == 1;
  return learners_lag ? normal + RegisterWorkload::kRelaxedTimeout : normal;
}

// Returns a hash of the engine contents of all nodes that are up.
std::uint64_t StateHash(Cluster& cluster) {
  std::uint64_t hash = 0;
  for (std::size_t i = 0; i < cluster.size(); ++i) {
    hash = hash * 31 + i;
    if (!cluster.is_up(i)) continue;
    const auto snapshot = cluster.node(i)->engine().GetSnapshot();
    using engine::ColumnFamily;
    for (const ColumnFamily family :
         {ColumnFamily::kDefault, ColumnFamily::kLock, ColumnFamily::kWrite, ColumnFamily::kMeta}) {
      const auto iterator = snapshot->NewIterator(family, {});
      for (iterator->Seek(""); iterator->Valid(); iterator->Next()) {
        hash = codec::Crc64(iterator->key(), hash) * 31;
        hash = codec::Crc64(iterator->value(), hash) * 31;
      }
    }
  }
  return hash;
}

// Returns the hit count of each probe. The counts are process-wide, which is sufficient because a
// process that runs simulations has only one thread.
std::map<std::string, std::uint64_t> ProbeHits() {
  std::map<std::string, std::uint64_t> hits;
  for (const Probe* probe : Probe::All()) hits[probe->name()] = probe->hits();
  return hits;
}

// Returns, for each running node, whether it knows the cluster version of change feeds.
std::set<bool> FeedSupportOf(Cluster& cluster) {
  std::set<bool> support;
  for (std::size_t i = 0; i < cluster.size(); ++i) {
    if (!cluster.is_up(i)) continue;
    const std::uint64_t version = cluster.node(i)->placement().View()->cluster_version;
    support.insert(version >= placement::cluster_version::kChangeFeeds);
  }
  return support;
}

// Delays the imports of a run with change feeds. A leader that does not know the cluster version of
// change feeds yet gives an import no timestamp, so no watch can report it.
void ImportOnceFeedsAreSupported(World& world, Cluster& cluster, SqlWorkload& sql) {
  if (FeedSupportOf(cluster) == std::set{true}) return sql.StartImports();
  world.After(Milliseconds(100),
              [&world, &cluster, &sql] { ImportOnceFeedsAreSupported(world, cluster, sql); });
}

}  // namespace

Simulation::Simulation(std::uint64_t seed, SimulationOptions options)
    : seed_(seed),
      options_(std::move(options)),
      world_(seed),
      cluster_(world_, options_.cluster),
      monitor_(world_, cluster_, Milliseconds(37), options_.cluster.gc.safe_point_delay),
      registers_(world_, cluster_, options_.registers),
      timestamps_(world_, cluster_, options_.timestamps),
      transactions_(world_, cluster_, options_.transactions),
      gc_(world_, cluster_, options_.gc),
      compactions_(world_, cluster_, options_.compactions, seed),
      splits_(world_, cluster_, options_.splits, seed),
      turnover_(world_, cluster_, options_.turnover, seed),
      nemesis_(world_, cluster_, options_.cluster.network, ScriptOf(seed, options_)) {
  if (options_.sql_clients > 0) {
    sql_ = std::make_unique<SqlWorkload>(world_, cluster_, options_.sql_clients,
                                         options_.transactions);
  }
  if (options_.feeds.clients > 0) {
    feeds_ = std::make_unique<FeedWorkload>(world_, cluster_, options_.feeds,
                                            options_.cluster.keeps_raw_history);
  }
  std::set<std::size_t> expendable(options_.faults.expendable.begin(),
                                   options_.faults.expendable.end());
  expendable.insert(options_.dead.begin(), options_.dead.end());
  nemesis_.changer().SetExpendable(expendable);
  nemesis_.SetExpendable(options_.faults.expendable);
  auto oracle = std::make_unique<CoreOracle>();
  oracle_ = oracle.get();
  Observe(std::move(oracle));
  monitor_.LeaveRaftToOracle();
  for (const auto& make : options_.observers) Observe(make());
}

Simulation::~Simulation() = default;

void Simulation::Observe(std::unique_ptr<SimulationObserver> observer) {
  observers_.push_back(std::move(observer));
}

void Simulation::ReportViolation(const std::string& what) {
  constexpr std::size_t kMaxViolations = 50;
  if (outcome_.violations.size() < kMaxViolations) outcome_.violations.push_back(what);
}

// The waits of the recovery phase end as soon as this returns true. A failed run cannot pass any
// more, and waiting for a broken cluster to recover takes longer than the rest of the run.
bool Simulation::HasFailed() const {
  return has_violations() || !cluster_.violations().empty() || !monitor_.problems().empty() ||
         !transactions_.problems().empty() || !health_.problems().empty() ||
         !time_.problems().empty() || (sql_ && !sql_->problems().empty()) ||
         (feeds_ && !feeds_->problems().empty());
}

SimulationOutcome Simulation::Run() {
  const std::map<std::string, std::uint64_t> probes = ProbeHits();
  for (const auto& observer : observers_) observer->OnBegin(*this);
  cluster_.SetCoreObserver([this](std::size_t node, RegionId group, PeerId peer) {
    return WatchCore(node, group, peer);
  });
  cluster_.AddWriteObserver([this](std::size_t, const auto& batch) { records_.OnWrite(batch); });
  if (!observers_.empty()) {
    world_.SetObserver([this] {
      for (const auto& observer : observers_) observer->OnEvent(*this);
    });
    nemesis_.SetObserver([this](const TimedFault* fault) {
      for (const auto& observer : observers_) observer->OnFault(*this, fault);
    });
  }
  RunFaultPhase();
  RunRecoveryPhase();
  Drills drills(world_, cluster_, nemesis_);
  RunDrills(drills);
  AwaitHealth();
  Finish();
  outcome_.probes = ProbeHits();
  for (const auto& [name, hits] : probes) outcome_.probes[name] -= hits;
  return outcome_;
}

raft::Observer* Simulation::WatchCore(std::size_t node, RegionId group, PeerId peer) {
  std::unique_ptr<ObserverList>& list = core_observers_[{node, group, peer}];
  if (list != nullptr) return list.get();
  std::vector<raft::Observer*> watching;
  for (const auto& observer : observers_) {
    raft::Observer* const watch = observer->WatchCore(*this, node, group, peer);
    if (watch != nullptr) watching.push_back(watch);
  }
  list = std::make_unique<ObserverList>(std::move(watching));
  return list.get();
}

void Simulation::RunFaultPhase() {
  const Buggify buggify(seed_, options_.buggify_percent);
  for (std::size_t i = 0; i < cluster_.size(); ++i) cluster_.Start(i);
  monitor_.Start();
  health_.Start();
  registers_.Start();
  timestamps_.Start();
  time_.Start();
  transactions_.Start();
  if (sql_) {
    sql_->StartQueries();
    feeds_ ? ImportOnceFeedsAreSupported(world_, cluster_, *sql_) : sql_->StartImports();
  }
  if (feeds_) feeds_->Start();
  gc_.Start();
  compactions_.Start();
  splits_.Start();
  turnover_.Start(options_.faulty_time);
  nemesis_.Start();
  world_.RunFor(options_.faulty_time);
}

void Simulation::RunRecoveryPhase() {
  nemesis_.Stop(options_.dead);
  registers_.RelaxTimeouts();
  transactions_.RelaxTimeouts();
  if (sql_) sql_->RelaxTimeouts();
  if (feeds_) feeds_->Relax();
  // Stop GC, because on the slowest disks a commit may take longer than the GC life time.
  gc_.Stop();
  splits_.Stop();
  turnover_.Stop();
  DeleteUnsatisfiableRules();
  const Duration healed = world_.Now();
  const std::uint64_t calls = registers_.completed();
  const std::uint64_t timestamps_before = timestamps_.completed();
  const std::uint64_t commits = transactions_.counts().committed;
  const std::uint64_t queries = sql_ ? sql_->counts().queries : 0;
  const auto reads_and_writes = [&] {
    return options_.registers.clients == 0 || registers_.completed() >= calls + 20;
  };
  const auto gets_timestamps = [&] {
    return options_.timestamps.clients == 0 || timestamps_.completed() >= timestamps_before + 5;
  };
  // Two commits suffice: each needs several sequential writes, which take seconds on the slowest
  // disks.
  const auto commits_transactions = [&] {
    return options_.transactions.clients == 0 || transactions_.counts().committed >= commits + 2;
  };
  const auto answers_queries = [&] { return !sql_ || sql_->counts().queries > queries; };
  const auto is_served = [&] {
    return reads_and_writes() && gets_timestamps() && commits_transactions() && answers_queries();
  };
  const auto is_over = [&] { return is_served() || HasFailed(); };
  if (!world_.RunUntil(is_over, options_.availability_limit)) {
    const char* const what = !reads_and_writes()  ? "reads and writes are not served"
                             : !gets_timestamps() ? "TSO requests are not served"
                             : !answers_queries() ? "queries are not answered"
                                                  : "transactions are not committed";
    ReportViolation(std::string(what) + " after all faults ended" + monitor_.DescribeLeaderless() +
                    "; last request error: " + registers_.last_failure());
  }
  outcome_.service = world_.Now() - healed;
  AwaitNormalLatency();
  outcome_.settled = world_.Now() - healed;
  if (feeds_) AwaitFeeds("do not advance while clients write");
  registers_.Stop();
  timestamps_.Stop();
  time_.StopClient();
  transactions_.Stop();
  if (sql_) sql_->Stop();
  AwaitReconfiguration();
  AwaitAgreement();
  outcome_.recovery = world_.Now() - healed;
  if (feeds_ && !HasFailed()) {
    feeds_->Finish();
    AwaitFeeds("do not catch up");
  }
}

// A node cannot be decommissioned while the rules leave no other place for its replicas.
void Simulation::DeleteUnsatisfiableRules() {
  std::set<std::size_t> absent = nemesis_.lost();
  // Without the balancer no node gets a replica, and status would report the missing ones forever.
  const bool moves_replicas = options_.cluster.balance.plan_interval != Duration();
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (!moves_replicas || turnover_.IsLeaving(i)) absent.insert(i);
  }
  nemesis_.topology().DeleteUnsatisfiable(absent);
}

void Simulation::RunDrills(Drills& drills) {
  if (HasFailed() || options_.cluster.balance.plan_interval == Duration()) return;
  LayoutChecker::Options expected = nemesis_.topology().Expectation(turnover_.NonMembers());
  expected.allows_extra_learners =
      options_.faults.reconfigurations > 0 || nemesis_.count(Fault::kMembers) > 0;
  // A member with a damaged disk may take no replicas, and may not start again.
  for (const auto& [node, labels] : expected.nodes) {
    if (nemesis_.lost().contains(node) || cluster_.unrepaired_damage(node) > 0) return;
  }
  const Status status = drills.Run(options_.drills, expected);
  if (!status.ok()) ReportViolation(std::string(status.message()));
  outcome_.drills = drills.counts();
}

void Simulation::AwaitNormalLatency() {
  const Duration limit = world_.Now() + options_.latency_limit;
  const Duration normal = NormalLatency(options_);
  do {
    if (HasFailed()) return;
    if (world_.Now() > limit) {
      return ReportViolation(fmt::format(
          "a request still took {} ms after all faults ended; expected at most {} ms{}",
          ToMilliseconds(outcome_.slowest_normal), ToMilliseconds(normal), monitor_.Describe()));
    }
    registers_.ResetMaxLatency();
    world_.RunFor(Seconds(2));
    outcome_.slowest_normal = std::max(registers_.max_latency(), registers_.oldest_call_age());
  } while (outcome_.slowest_normal > normal);
}

// Checks that a healthy cluster performs a valid membership change and a leader transfer, so at
// least one of each takes effect in every run that has reconfigurations. The clients have stopped
// by now, because they could outrun a new replica if almost no log is retained.
void Simulation::AwaitReconfiguration() {
  if (options_.faults.reconfigurations == 0 || HasFailed()) return;
  MembershipChanger& changer = nemesis_.changer();
  const std::uint64_t changes = changer.changes(), transfers = changer.transfers();
  // With a replica count of one, the balancer removes the target of a transfer before it can vote.
  const bool has_no_target =
      cluster_.replicas() == 1 && options_.cluster.balance.plan_interval != Duration();
  changer.ForceChangeAndTransfer(AbsentNodes());
  const Duration limit = world_.Now() + options_.reconfiguration_limit;
  for (;;) {
    const bool changed = changer.changes() > changes;
    if (HasFailed() || (changed && (has_no_target || changer.transfers() > transfers))) break;
    if (world_.Now() > limit) {
      ReportViolation(std::string(changed ? "leader transfers do not succeed"
                                          : "membership changes do not succeed") +
                      " after all faults ended");
      break;
    }
    world_.RunFor(Milliseconds(20));
  }
  changer.Stop();
  outcome_.member_changes = changer.changes();
  outcome_.transfers = changer.transfers();
}

// Returns whether every leader has finished GC up to the safe point that it knows.
bool Simulation::IsGcDone() {
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (cluster_.is_up(i) && cluster_.node(i)->gc().totals().waiting > 0) return false;
  }
  return true;
}

std::set<std::size_t> Simulation::AbsentNodes() const {
  std::set<std::size_t> missing = turnover_.NonMembers();
  missing.insert(nemesis_.lost().begin(), nemesis_.lost().end());
  return missing;
}

const char* Simulation::DescribeUnfinished() {
  if (!registers_.is_idle()) return "register operations do not finish";
  if (!transactions_.is_idle()) return "transactions do not finish";
  if (sql_ && !sql_->is_idle()) return "queries or imports do not finish";
  if (!IsGcDone()) return "GC does not finish";
  return turnover_.DescribePending().empty() ? nullptr : "node state changes do not finish";
}

void Simulation::AwaitAgreement() {
  // Tombstone the lost nodes that are still down: they may be all that keeps the cluster version
  // from advancing.
  if (options_.turnover.joins) turnover_.Tombstone(nemesis_.lost());
  const Duration limit = world_.Now() + options_.convergence_limit;
  while (!HasFailed()) {
    const char* const unfinished = DescribeUnfinished();
    if (unfinished == nullptr && monitor_.HasConverged(AbsentNodes())) return;
    if (world_.Now() > limit) {
      return ReportViolation(
          fmt::format("{} after all faults ended: {}; {}",
                      unfinished != nullptr ? unfinished : "replicas do not converge",
                      turnover_.DescribePending(), monitor_.Describe()));
    }
    world_.RunFor(Milliseconds(50));
  }
}

void Simulation::AwaitFeeds(const char* failure) {
  // The cluster version is never raised if a node was lost before it could report its own.
  if (!options_.faults.expendable.empty() && !FeedSupportOf(cluster_).contains(true)) return;
  const auto is_over = [this] { return HasFailed() || !feeds_->is_behind(); };
  if (world_.RunUntil(is_over, options_.availability_limit)) return;
  ReportViolation(
      fmt::format("change feeds {} after all faults ended: {}", failure, feeds_->DescribeBehind()));
}

void Simulation::AwaitHealth() {
  constexpr Duration kLimit = Seconds(120);
  if (HasFailed()) return;
  health_.AwaitAgreement(kLimit);
  AwaitAgreement();  // The balancer may have started to move a replica meanwhile.
}

// Returns the initialized replicas of user regions on all nodes that are up and not lost.
std::vector<Simulation::HeldReplica> Simulation::HeldReplicas() {
  std::vector<HeldReplica> held;
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (nemesis_.lost().contains(i) || !cluster_.is_up(i)) continue;
    const std::shared_ptr<const engine::Snapshot> snapshot =
        cluster_.node(i)->engine().GetSnapshot();
    for (const store::LeaseState& lease : cluster_.node(i)->store().ListLeaseStates()) {
      if (lease.region->id < store::kFirstUserRegion || lease.region->IsUninitialized()) continue;
      held.push_back({.node = i, .region = lease.region, .snapshot = snapshot});
    }
  }
  return held;
}

// Checks that every acknowledged write to a write-once key is on every replica that was not lost.
// It skips a run that has already failed, whose replicas may simply not have caught up.
void Simulation::CheckAcknowledgedWrites() {
  outcome_.facts = oracle_->compared();
  outcome_.trace_events = oracle_->traced();
  outcome_.set_elements = registers_.acknowledged().size();
  if (HasFailed()) return;
  for (const HeldReplica& held : HeldReplicas()) {
    // A node may still be damaged if the replicas that could repair it are missing. It is then not
    // required to have caught up; see Monitor.
    if (cluster_.unrepaired_damage(held.node) > 0) continue;
    for (const auto& [key, value] : registers_.acknowledged()) {
      if (!held.region->Contains(key)) continue;
      const auto found = held.snapshot->Get(engine::ColumnFamily::kDefault, codec::DataKey(key));
      if (found.ok() && found.value()) {
        const Result<kv::RawValue> raw = kv::DecodeRawValue(*found.value());
        if (raw.ok() && raw.value().value == value) continue;
      }
      ReportViolation(fmt::format("node {} has lost the acknowledged write of {} in region {}",
                                  held.node + 1, key, ToString(held.region->id)));
      break;  // One violation per replica is enough.
    }
  }
}

// Checks snapshot isolation and GC. The records that the replicas have stored determine the status
// of every transaction, and therefore what each read had to return.
void Simulation::CheckTransactions() {
  if (HasFailed() || options_.transactions.clients == 0) return;
  std::vector<HeldReplica> all = HeldReplicas();
  std::set<RegionId> regions;
  for (const HeldReplica& held : all) regions.insert(held.region->id);
  std::erase_if(all,
                [&](const HeldReplica& held) { return cluster_.unrepaired_damage(held.node) > 0; });
  // One replica per region; they are identical.
  std::map<RegionId, TransactionRecords::RangeSnapshot> parts;
  for (const HeldReplica& held : all) {
    parts.try_emplace(held.region->id, TransactionRecords::RangeSnapshot{
                                           held.snapshot.get(), store::BoundsOf(*held.region)});
  }
  std::vector<TransactionRecords::RangeSnapshot> whole;
  whole.reserve(parts.size());
  for (const auto& [id, part] : parts) whole.push_back(part);
  // Some region has no undamaged replica.
  if (whole.empty() || whole.size() < regions.size()) return;
  const auto stored = records_.Read(whole);
  if (!stored.ok()) return ReportViolation("transactions: " + stored.status().ToString());
  std::vector<TransactionRecord> history = transactions_.history();
  if (sql_) history.insert(history.end(), sql_->history().begin(), sql_->history().end());
  for (const std::string& what : FindAnomalies(history, stored.value())) ReportViolation(what);
  for (const HeldReplica& held : all) {
    const auto safe_point = kv::SafePointOf({.snapshot = *held.snapshot, .region = *held.region});
    if (!safe_point.ok()) return ReportViolation("transactions: " + safe_point.status().ToString());
    const auto missing =
        FindMissing(stored.value(), {held.snapshot.get(), store::BoundsOf(*held.region)},
                    safe_point.value().value());
    if (!missing.ok()) return ReportViolation("transactions: " + missing.status().ToString());
    for (const std::string& what : missing.value()) ReportViolation(what);
  }
}

void Simulation::CheckFeeds() {
  outcome_.feeds = feeds_->counts();
  if (HasFailed() || feeds_->is_behind()) return;
  const auto stored = records_.Read({});
  if (!stored.ok()) return ReportViolation("transactions: " + stored.status().ToString());
  for (const std::string& what : feeds_->Check(stored.value(), registers_)) ReportViolation(what);
}

void Simulation::Finish() {
  for (const auto& observer : observers_) observer->OnEnd(*this);
  const auto add = [&](const std::vector<std::string>& found) {
    for (const std::string& what : found) ReportViolation(what);
  };
  add(cluster_.violations());
  add(monitor_.problems());
  add(health_.problems());
  if (!HasFailed()) time_.CheckCaughtUp();
  add(time_.problems());
  add(registers_.Check());
  add(timestamps_.Check());
  add(transactions_.problems());
  if (sql_) add(sql_->problems());
  if (feeds_) add(feeds_->problems());
  CheckAcknowledgedWrites();
  CheckTransactions();
  if (feeds_) CheckFeeds();
  outcome_.trace_hash = world_.trace_hash();
  outcome_.state_hash = StateHash(cluster_);
  outcome_.events = world_.events();
  outcome_.calls = registers_.completed();
  outcome_.timestamps = timestamps_.completed();
  outcome_.transactions = transactions_.counts();
  if (sql_) outcome_.sql = sql_->counts();
  outcome_.ttl_reads = time_.reads();
  outcome_.safe_points = gc_.raised();
  outcome_.states = monitor_.states();
  for (const FaultKind& kind : kFaultKinds) outcome_.faults.push_back(nemesis_.count(kind.fault));
  outcome_.simulated = world_.Now();
  for (std::size_t i = 0; i < cluster_.size(); ++i) outcome_.boots += cluster_.machine(i).boots();
}

SimulationOutcome Simulate(std::uint64_t seed, const SimulationOptions& options) {
  return Simulation(seed, options).Run();
}

}  // namespace rutile::sim
