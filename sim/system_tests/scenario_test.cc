// Step-by-step failure tests of a simulated cluster. Each starts from a healthy cluster.

#include <gtest/gtest.h>

#include "sim/checkers/monitor.h"
#include "sim/cluster/cluster.h"
#include "sim/workloads/workload.h"
#include "store/store.h"

namespace rutile::sim {
namespace {

// A cluster under client load. Its destructor checks that no invariant was violated.
class Scenario {
 public:
  explicit Scenario(std::uint64_t seed, std::size_t nodes = 3,
                    const store::ReplicaOptions& replica = {})
      : world_(seed), cluster_(world_, OptionsOf(nodes, replica)) {
    for (std::size_t i = 0; i < nodes; ++i) cluster_.Start(i);
    monitor_.Start();
    registers_.Start();
    const bool healthy = Serves(50);
    EXPECT_TRUE(healthy);
  }
  ~Scenario() { EXPECT_EQ(Problems(), std::vector<std::string>()); }

  // Returns whether `calls` more requests complete within `limit`.
  bool Serves(std::uint64_t calls, Duration limit = Seconds(20)) {
    const std::uint64_t target = registers_.completed() + calls;
    return world_.RunUntil([&] { return registers_.completed() >= target; }, limit);
  }

  bool Converges(Duration limit = Seconds(20)) {
    registers_.Stop();
    const Duration end = world_.Now() + limit;
    while (!registers_.is_idle() || !monitor_.HasConverged()) {
      if (world_.Now() > end) return false;
      world_.RunFor(Milliseconds(50));
    }
    return true;
  }

  std::size_t Leader() {
    for (std::size_t i = 0; i < cluster_.size(); ++i) {
      if (cluster_.is_up(i) &&
          cluster_.node(i)->store().GetLeaseState(store::kFirstUserRegion)->is_leader) {
        return i;
      }
    }
    ADD_FAILURE() << "there is no leader";
    return 0;
  }

  std::vector<std::string> Problems() {
    std::vector<std::string> all = cluster_.violations();
    for (const auto& more : {monitor_.problems(), registers_.Check()}) {
      all.insert(all.end(), more.begin(), more.end());
    }
    return all;
  }

  World& world() { return world_; }
  Cluster& cluster() { return cluster_; }
  RegisterWorkload& registers() { return registers_; }

 private:
  static Cluster::Options OptionsOf(std::size_t nodes, const store::ReplicaOptions& replica) {
    Cluster::Options options;
    options.machines.resize(nodes);
    for (Machine::Options& machine : options.machines) {
      machine.disk.sync = {Microseconds(300), Milliseconds(2)};
    }
    options.wal.segment_bytes = 1 << 16;
    options.replica = replica;
    return options;
  }

  World world_;
  Cluster cluster_;
  Monitor monitor_{world_, cluster_, Milliseconds(20)};
  RegisterWorkload registers_{world_, cluster_, {.timeout = Milliseconds(300)}};
};

// With the default settings, writes resume within two seconds after the leader dies.
TEST(Scenario, CallsAreServedSoonAfterTheLeaderDies) {
  for (std::uint64_t seed = 1; seed <= 10; ++seed) {
    Scenario s(seed);
    const Duration died = s.world().Now();
    s.cluster().Kill(s.Leader());
    EXPECT_TRUE(s.Serves(1)) << seed;
    // One response may already have been in flight, but ten cannot have been.
    EXPECT_TRUE(s.Serves(10)) << seed;
    EXPECT_LT(ToMilliseconds(s.world().Now() - died), 2000) << seed;
  }
}

TEST(Scenario, AMinorityServesNothingAndComesBack) {
  Scenario s(1);
  const std::size_t leader = s.Leader();
  const std::size_t other = (leader + 1) % 3;
  s.cluster().Kill(leader);
  s.cluster().Kill(other);
  s.world().RunFor(Seconds(3));  // Requests in flight may still complete.
  EXPECT_FALSE(s.Serves(1, Seconds(5)));
  s.cluster().Start(other);
  EXPECT_TRUE(s.Serves(20));
  s.cluster().Start(leader);
  EXPECT_TRUE(s.Converges());
}

// Every acknowledged write survives although all machines lose power together.
TEST(Scenario, AllMachinesLosePowerAtOnce) {
  for (std::uint64_t seed = 1; seed <= 5; ++seed) {
    Scenario s(seed);
    for (int round = 0; round < 3; ++round) {
      for (std::size_t i = 0; i < 3; ++i) s.cluster().CutPower(i);
      for (std::size_t i = 0; i < 3; ++i) s.cluster().Start(i);
      EXPECT_TRUE(s.Serves(50)) << seed;
    }
    EXPECT_TRUE(s.Converges()) << seed;
  }
}

// If the disk ignores syncs, a node or a client must detect the data loss after a power cut.
TEST(Scenario, DisksThatIgnoreSyncsAreDetected) {
  World world(1);
  Cluster::Options options;
  options.machines.resize(1);
  options.wal.segment_bytes = 1 << 16;
  Cluster cluster(world, options);
  cluster.Start(0);
  RegisterWorkload registers(world, cluster, {});
  registers.Start();
  ASSERT_TRUE(world.RunUntil([&] { return registers.completed() > 100; }, Seconds(20)));
  cluster.machine(0).disk().IgnoreSyncs();
  ASSERT_TRUE(world.RunUntil([&] { return registers.completed() > 200; }, Seconds(20)));
  cluster.CutPower(0, Loss::kAll);
  cluster.Start(0);
  world.RunUntil([&] { return registers.completed() > 300; }, Seconds(20));
  EXPECT_FALSE(cluster.violations().empty() && registers.Check().empty());
}

// Isolates a leader whose clock is slow while those of the others are fast. Returns whether clients
// saw stale data.
bool HasStaleReadsWithExtremeDrift(std::uint64_t seed) {
  World world(seed);
  Cluster::Options options;
  options.machines.resize(3);
  options.machines[0].clock.drift_ppm = -500'000;
  options.machines[1].clock.drift_ppm = 500'000;
  options.machines[2].clock.drift_ppm = 500'000;
  options.wal.segment_bytes = 1 << 16;
  Cluster cluster(world, options);
  for (std::size_t i = 0; i < 3; ++i) cluster.Start(i);
  RegisterWorkload registers(world, cluster, {.clients = 8, .timeout = Milliseconds(100)});
  registers.Start();
  EXPECT_TRUE(world.RunUntil([&] { return registers.completed() > 100; }, Seconds(20)));
  const auto lease = [&] {
    return *cluster.node(0)->store().GetLeaseState(store::kFirstUserRegion);
  };
  for (std::size_t i = 1; i < 3; ++i) {
    cluster.node(i)->store().TransferLeadership(store::kFirstUserRegion, lease().self);
  }
  EXPECT_TRUE(world.RunUntil([&] { return lease().lease_until.has_value(); }, Seconds(5)));
  world.RunFor(Milliseconds(200));
  cluster.network().Partition({StoreId(1)}, {StoreId(2), StoreId(3)});
  world.RunFor(Seconds(3));
  return !registers.Check().empty();
}

// A lease relies on clocks that run at nearly the same rate. If they do not, an isolated leader
// keeps serving stale reads, and the linearizability check must detect that.
TEST(Scenario, StaleLeaseReadsUnderExtremeDriftAreDetected) {
  bool found = false;
  for (std::uint64_t seed = 1; seed <= 200 && !found; ++seed) {
    found = HasStaleReadsWithExtremeDrift(seed);
  }
  EXPECT_TRUE(found);
}

TEST(Scenario, ANodeThatMissedTheLogGetsASnapshot) {
  store::ReplicaOptions replica;
  replica.kept_log_entries = 10;
  replica.cached_log_bytes = 1024;
  replica.log_compaction_interval = Milliseconds(100);
  replica.snapshot_chunk_bytes = 64;
  Scenario s(1, 3, replica);
  const std::size_t behind = (s.Leader() + 1) % 3;
  s.cluster().Kill(behind);
  EXPECT_TRUE(s.Serves(500));
  // The log can be compacted only up to what the engine has flushed.
  for (std::size_t i = 0; i < 3; ++i) {
    if (i == behind) continue;
    EXPECT_TRUE(s.cluster().node(i)->Flush().ok());
  }
  EXPECT_TRUE(s.Serves(200));
  Index base;
  s.cluster()
      .node(s.Leader())
      ->store()
      .CollectStatus(
          [&](const std::vector<store::ReplicaStatus>& replicas) { base = replicas.back().base; });
  s.world().RunFor(Milliseconds(10));
  EXPECT_GT(base, Index(100));
  s.cluster().Start(behind);
  EXPECT_TRUE(s.Serves(100));
  EXPECT_TRUE(s.Converges());
}

TEST(Scenario, StatusListsTheLastTermsOfTheLog) {
  Scenario s(1);
  for (int lead = 2; lead <= 12; ++lead) {
    const std::size_t leader = s.Leader();
    s.cluster().Kill(leader);
    EXPECT_TRUE(s.Serves(10));
    s.cluster().Start(leader);
    EXPECT_TRUE(s.Serves(10));
  }
  store::ReplicaStatus status;
  s.cluster()
      .node(s.Leader())
      ->store()
      .CollectStatus(
          [&](const std::vector<store::ReplicaStatus>& replicas) { status = replicas.back(); });
  s.world().RunFor(Milliseconds(10));
  ASSERT_EQ(status.terms.size(), 8U);
  EXPECT_EQ(status.terms.back().term, status.term);
  EXPECT_LE(status.terms.back().start, status.last);
  for (std::size_t i = 1; i < status.terms.size(); ++i) {
    EXPECT_LT(status.terms[i - 1].start, status.terms[i].start);
    EXPECT_LT(status.terms[i - 1].term, status.terms[i].term);
  }
}

TEST(Scenario, ASlowLeaderDiskDoesNotDelayRequests) {
  Scenario s(1);
  s.cluster().machine(s.Leader()).disk().StallFor(Milliseconds(600));
  const std::uint64_t before = s.registers().completed();
  s.world().RunFor(Milliseconds(500));
  // The followers are a quorum.
  EXPECT_GT(s.registers().completed(), before + 50);
}

TEST(Scenario, WallClockJumpsDoNotAffectLeases) {
  Scenario s(1);
  const std::size_t leader = s.Leader();
  for (const std::int64_t jump : {100'000'000, -200'000'000, 5'000}) {
    s.cluster().machine(leader).clock().JumpWall(jump);
    EXPECT_TRUE(s.Serves(50, Seconds(2)));
    EXPECT_EQ(s.Leader(), leader);
  }
}

}  // namespace
}  // namespace rutile::sim
