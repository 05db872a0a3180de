// Runs the simulator's workloads, faults and checkers on nodes with RocksDB, whose disks fail too.
// A seed does not determine the timing of RocksDB's threads, so a run may not repeat exactly.
//
// RUTILE_TEST_SCALE=10 runs ten times as many seeds, RUTILE_TEST_SEED sets the first seed, and
// RUTILE_TEST_LOG=1 prints the nodes' logs.

#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdio>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "engine/rocks/blob/rocks_blobs.h"
#include "engine/testing/engines.h"
#include "engine/testing/rocks_disk.h"
#include "sim/simulation.h"

namespace rutile::sim {
namespace {

using engine::testing::FromEnvironment;
using engine::testing::RocksDisk;

// Gives each node of a simulation a RocksDB engine on a disk of its own, and injects faults into
// those disks during the fault phase. Whenever a process ends, its disk may lose unsynced changes.
class RocksSimulation {
 public:
  RocksSimulation(std::uint64_t seed, SimulationOptions options,
                  std::optional<RocksDisk::Sync> ignored_sync = {})
      : ignored_sync_(ignored_sync),
        random_(~seed),
        simulation_(seed, WithRocksDb(std::move(options))) {}

  SimulationOutcome Run() {
    Poll();
    return simulation_.Run();
  }
  // RocksDB flushes in real time, so a simulated crash may precede every flush of a large value.
  // This makes sure that a blob file is written.
  void FlushUntilFirstBlob() { flushes_until_first_blob_ = true; }
  // Returns the number of faults that have struck since a node first had a blob file.
  int faults_after_first_blob() const { return faults_after_first_blob_; }

 private:
  static constexpr Duration kPollInterval = Milliseconds(5);
  static constexpr std::uint64_t kPollsPerFault = 150;

  SimulationOptions WithRocksDb(SimulationOptions options) {
    options.cluster.open_engine = [this](std::size_t node, FileSystem& files) {
      return Open(node, files);
    };
    // Real bits flip instead of those that the memory engine imitates.
    std::erase_if(options.faults.faults,
                  [](const auto& one) { return one.fault == Fault::kBadBlock; });
    flips_left_ = std::exchange(options.faults.bad_blocks, 0);
    return options;
  }

  bool IsInFaultPhase() { return simulation_.world().Now() < simulation_.options().faulty_time; }

  Result<std::unique_ptr<engine::KvEngine>> Open(std::size_t node, FileSystem& files) {
    const RocksDisk::Options options{.seed = random_.Next(),
                                     .is_encrypted = random_.OneIn(2),
                                     .ignored_sync = ignored_sync_,
                                     .outside = &files};
    RocksDisk& disk = disks_.try_emplace(node, options).first->second;
    if (disk.EndFault() && has_written_blobs_) ++faults_after_first_blob_;
    disk.Restart(/*cuts_power=*/!random_.OneIn(4));
    if (IsInFaultPhase() && random_.OneIn(8)) {
      Inject(node);
    } else {
      without_fault_.insert(node);
    }
    return disk.OpenEngine({.block_cache_bytes = std::size_t{1} << 20,
                            .write_buffer_bytes = std::size_t{64} << 10,
                            .sst_bytes = 2 * engine::kMinBlobBytes,
                            .blob_gc_interval = std::chrono::milliseconds(10),
                            .fail_on_no_space = &fails_on_no_space_});
  }

  void Inject(std::size_t node) {
    using DiskFault = RocksDisk::Fault;
    constexpr DiskFault kFaults[] = {DiskFault::kPowerFailure, DiskFault::kPowerFailure,
                                     DiskFault::kFailedWrite, DiskFault::kFailedSync,
                                     DiskFault::kFull};
    without_fault_.erase(node);
    simulation_.cluster().ExpectFailure(node);
    disks_.at(node).Inject(kFaults[random_.Below(std::size(kFaults))], 1 + random_.Below(40));
  }

  // No executor runs during an event of the world, as Node::Flush() requires.
  void FlushIfHealthy(std::size_t node) {
    node::Node* running = simulation_.cluster().node(node);
    if (running == nullptr || !without_fault_.contains(node)) return;
    EXPECT_TRUE(running->Flush().ok());
  }

  void Poll() {
    Cluster& cluster = simulation_.cluster();
    for (auto& [node, disk] : disks_) {
      if (flushes_until_first_blob_ && !has_written_blobs_) FlushIfHealthy(node);
      has_written_blobs_ = has_written_blobs_ || disk.BytesOf(".blob") > 0;
      const bool must_restart =
          IsInFaultPhase() ? disk.struck() == RocksDisk::Fault::kPowerFailure : disk.EndFault();
      if (must_restart) cluster.CutPower(node);
    }
    if (!IsInFaultPhase()) return;
    const std::size_t node = random_.Below(cluster.size());
    if (cluster.is_up(node) && without_fault_.contains(node)) {
      const std::vector<std::size_t>& expendable = simulation_.options().faults.expendable;
      if (flips_left_ > 0 && node == expendable.front() && random_.OneIn(kPollsPerFault / 4)) {
        if (disks_.at(node).FlipBit()) --flips_left_;
      }
      if (random_.OneIn(kPollsPerFault)) Inject(node);
    }
    simulation_.world().After(kPollInterval, [this] { Poll(); });
  }

  const std::optional<RocksDisk::Sync> ignored_sync_;
  SeededRandom random_;
  // A flush that waited for space would stop the simulation's only thread.
  const std::atomic<bool> fails_on_no_space_ = true;
  std::map<std::size_t, RocksDisk> disks_;  // The key is the node.
  std::set<std::size_t> without_fault_;     // No fault was injected into these processes.
  std::size_t flips_left_ = 0;
  bool flushes_until_first_blob_ = false;
  bool has_written_blobs_ = false;
  int faults_after_first_blob_ = 0;
  Simulation simulation_;
};

// Mixes in values of up to 2 MiB, and raises the limits that were drawn for small ones.
void UseLargeValues(SimulationOptions* options) {
  options->registers.max_padding_bytes = std::size_t{2} << 20;
  Cluster::Options& cluster = options->cluster;
  cluster.keeps_raw_history = false;  // The checker of feeds does not know the padding.
  cluster.feed_memory_bytes = Cluster::Options().feed_memory_bytes;
  cluster.wal.segment_bytes = std::uint64_t{1} << 20;
  cluster.wal.max_region_bytes = std::max(cluster.wal.max_region_bytes, cluster.wal.segment_bytes);
  cluster.replica.log_memory_bytes = store::ReplicaOptions().log_memory_bytes;
  cluster.replica.snapshot_chunk_bytes = std::size_t{256} << 10;
}

void ExpectNoViolations(std::uint64_t seed, const SimulationOptions& options,
                        const SimulationOutcome& outcome) {
  std::string lines;
  for (const std::string& violation : outcome.violations) {
    // The engine's disk loses power a moment before the node, which may still send an error.
    const bool is_too_late =
        violation.find("IO error: crashed") != std::string::npos && !violation.starts_with("at ");
    if (!is_too_late) lines += "\n  " + violation;
  }
  EXPECT_TRUE(lines.empty()) << "seed " << seed << ": " << Describe(options) << lines;
}

constexpr std::uint64_t kCrashingSeed = 2;

SimulationOptions CrashingOptions() {
  SimulationOptions options = DrawOptions(kCrashingSeed);
  UseLargeValues(&options);
  options.faults.faults = {{Fault::kPowerCut}, {Fault::kKill}, {Fault::kBlackout}};
  options.faults.mean_interval = Seconds(3);
  options.faults.max_span = Milliseconds(500);
  options.faulty_time = Seconds(15);
  return options;
}

TEST(RocksCluster, SurvivesCrashesWithValuesOfAllSizes) {
  SimulationOptions options = CrashingOptions();
  options.registers.max_think = Milliseconds(10);  // Few of the values are large.
  RocksSimulation simulation(kCrashingSeed, options);
  simulation.FlushUntilFirstBlob();
  const SimulationOutcome outcome = simulation.Run();
  ExpectNoViolations(kCrashingSeed, options, outcome);
  EXPECT_GT(outcome.calls, 100u);
  EXPECT_GT(simulation.faults_after_first_blob(), 0);
}

TEST(RocksClusterWithMissingSyncs, FailsTheChecks) {
  RocksSimulation simulation(kCrashingSeed, CrashingOptions(), RocksDisk::Sync::kManifest);
  EXPECT_FALSE(simulation.Run().violations.empty());
}

class RocksClusterSwarm : public ::testing::TestWithParam<std::uint64_t> {};

TEST_P(RocksClusterSwarm, PassesAllChecks) {
  SimulationOptions options = DrawOptions(GetParam());
  if (FromEnvironment("RUTILE_TEST_LOG", 0) != 0) {
    options.cluster.log = [](const std::string& line) { std::puts(line.c_str()); };
    options.cluster.log_level = LogLevel::kInfo;
  }
  options.faulty_time = Seconds(20);
  if (GetParam() % 2 == 0) UseLargeValues(&options);
  ExpectNoViolations(GetParam(), options, RocksSimulation(GetParam(), options).Run());
}

INSTANTIATE_TEST_SUITE_P(Seeds, RocksClusterSwarm,
                         ::testing::Range(FromEnvironment("RUTILE_TEST_SEED", 1),
                                          FromEnvironment("RUTILE_TEST_SEED", 1) +
                                              2 * FromEnvironment("RUTILE_TEST_SCALE", 1)),
                         ::testing::PrintToStringParamName());

}  // namespace
}  // namespace rutile::sim
