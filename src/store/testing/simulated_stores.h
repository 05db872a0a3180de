#pragma once

#include <gtest/gtest.h>

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/diagnostics/log.h"
#include "engine/memory/damaged_engine.h"
#include "engine/memory/memory_engine.h"
#include "env/sim/machine.h"
#include "env/sim/sim_log.h"
#include "env/sim/sim_network.h"
#include "env/sim/world.h"
#include "kv/gc/compaction_filter.h"
#include "kv/kv_state_machine.h"
#include "store/store.h"
#include "wal/wal.h"

namespace rutile::store::testing {

// A fixture with three stores in a simulated world. Every region has a replica on each store, and
// each store has two region executors.
class SimulatedStores : public ::testing::Test {  // NOLINT(*-virtual-class-destructor): gtest's.
 protected:
  static constexpr std::size_t kStores = 3;
  static constexpr std::uint64_t kFirstRegion = 10;

  struct Process {
    std::unique_ptr<sim::Machine> machine;
    // The key ranges that the simulated disk has damaged.
    std::shared_ptr<engine::DamagedSsts> damage = std::make_shared<engine::DamagedSsts>();
    std::unique_ptr<engine::KvEngine> engine;
    std::shared_ptr<kv::GcCompactionFilter> gc_filter;
    std::shared_ptr<kv::ChangeTaps> taps;  // A test may set it before the store starts.
    std::unique_ptr<Store> store;
    sim::SimExecutor* log = nullptr;
    sim::SimExecutor* apply = nullptr;
    sim::SimExecutor* reads = nullptr;
  };

  void SetUp() override {
#ifdef RUTILE_THREAD_SANITIZER
    GTEST_SKIP() << "a simulated world has one thread";
#endif
  }
  ~SimulatedStores() override {
    for (std::size_t i = 0; i < kStores; ++i) Kill(i);
  }

  static std::string KeyOf(std::uint64_t number) {
    std::string key = std::to_string(number);
    return std::string(8 - key.size(), '0') + key;
  }
  static RegionId RegionOf(std::uint64_t number) { return RegionId(kFirstRegion + number); }
  static PeerId PeerOf(std::uint64_t number, std::size_t i) {
    return PeerId(10 * RegionOf(number).value() + i + 1);
  }

  // Returns the start key of region `number`. Tests with transactional keys override the encoding.
  virtual std::string StartKeyOf(std::uint64_t number) const { return KeyOf(number); }

  // Returns the transport for a process of store `i` that is starting.
  virtual Transport& TransportOf(std::size_t i) { return processes_[i].machine->transport(); }

  // Creates the regions and starts the stores. Region `n` holds the keys that begin with KeyOf(n).
  void Begin(std::uint64_t regions) {
    for (std::uint64_t n = 0; n < regions; ++n) {
      Region region{.id = RegionOf(n),
                    .start_key = StartKeyOf(n),
                    .end_key = StartKeyOf(n + 1),
                    .epoch = {.conf_version = 1, .version = 1}};
      for (std::size_t i = 0; i < kStores; ++i) {
        region.peers.push_back({.id = PeerOf(n, i), .store = StoreId(i + 1)});
      }
      regions_.push_back(std::move(region));
    }
    for (std::size_t i = 0; i < kStores; ++i) {
      processes_[i].machine =
          std::make_unique<sim::Machine>(world_, network_, StoreId(i + 1), sim::Machine::Options{});
      Start(i);
    }
  }

  void Start(std::size_t i) {
    const Status status = TryStart(i);
    ASSERT_TRUE(status.ok()) << status.ToString();
  }

  Status TryStart(std::size_t i) {
    Process& process = processes_[i];
    sim::Machine& machine = *process.machine;
    machine.Boot();
    process.log = &machine.NewExecutor("log");
    process.apply = &machine.NewExecutor("apply");
    Store::Executors executors;
    executors.regions = {&machine.NewExecutor("region-1"), &machine.NewExecutor("region-2")};
    executors.apply = {process.apply};
    executors.log = {process.log};
    executors.background = &machine.NewExecutor("background");
    process.reads = &machine.NewExecutor("reads");
    executors.reads = process.reads;
    executors.cpus = 2;
    process.engine =
        engine::WithDamagedSsts(engine::OpenMemoryEngine(machine.disk(), "kv", &is_cold_).value(),
                                process.damage)
            .value();
    process.gc_filter = std::make_shared<kv::GcCompactionFilter>(*process.engine);
    process.engine->SetCompactionFilter(process.gc_filter);
    RUTILE_ASSIGN_OR_RETURN(wal::LogStreams::Opened opened,
                            wal::LogStreams::Open(machine.disk(), log_options_));
    Store::Observer observer;
    observer.on_failure = [](const Status& status) { ADD_FAILURE() << status.ToString(); };
    Result<std::unique_ptr<Store>> store =
        Store::Open({.id = machine.store(),
                     .replica = options_,
                     .long_reads = long_reads_,
                     .make_state_machine =
                         [taps = process.taps](const Region& region) {
                           return std::make_unique<kv::KvStateMachine>(region, taps);
                         }},
                    {.clock = machine.clock(),
                     .random = machine.random(),
                     .files = machine.disk(),
                     .transport = TransportOf(i),
                     .engine = *process.engine,
                     .executors = executors,
                     .logger = logger_,
                     .data_watcher = process.gc_filter.get()},
                    std::move(opened), regions_, std::move(observer));
    if (!store.ok()) return store.status();
    process.store = std::move(store).value();
    process.store->Start();
    return Status();
  }

  void Kill(std::size_t i) {
    Process& process = processes_[i];
    if (process.machine == nullptr || !process.machine->is_running()) return;
    process.machine->Kill();
    process.store = nullptr;
    process.engine->SetCompactionFilter(nullptr);
    process.engine = nullptr;
  }

  Store& store(std::size_t i) { return *processes_[i].store; }

  std::vector<ReplicaStatus> Replicas(std::size_t i) {
    std::vector<ReplicaStatus> found;
    bool done = false;
    store(i).CollectStatus([&](std::vector<ReplicaStatus> all) {
      found = std::move(all);
      done = true;
    });
    world_.RunUntil([&] { return done; }, Seconds(5));
    EXPECT_TRUE(done);
    return found;
  }

  // Returns the store that leads region `number`. If several claim to, the highest term wins.
  std::optional<std::size_t> LeaderOf(std::uint64_t number) {
    std::optional<std::size_t> leader;
    Term term;
    for (std::size_t i = 0; i < kStores; ++i) {
      if (processes_[i].store == nullptr) continue;
      const std::optional<LeaseState> state = store(i).GetLeaseState(RegionOf(number));
      if (!state || !state->is_leader || state->term <= term) continue;
      leader = i;
      term = state->term;
    }
    return leader;
  }
  std::size_t AwaitLeaderOf(std::uint64_t number) {
    EXPECT_TRUE(world_.RunUntil([&] { return LeaderOf(number).has_value(); }, Seconds(20)));
    world_.RunFor(Seconds(1));
    return LeaderOf(number).value_or(0);
  }

  // Returns the number of leaders on each running store.
  std::map<std::size_t, std::size_t> Leaders() {
    std::map<std::size_t, std::size_t> leaders;
    for (std::size_t i = 0; i < kStores; ++i) {
      if (processes_[i].store == nullptr) continue;
      for (const LeaseState& state : store(i).ListLeaseStates())
        leaders[i] += state.is_leader ? 1 : 0;
    }
    return leaders;
  }
  std::size_t CountLeaders() {
    std::size_t all = 0;
    for (const auto& [store, led] : Leaders()) all += led;
    return all;
  }

  // Writes `value` under a key of region `number`, through store `i`.
  void Put(std::size_t i, std::uint64_t number, std::string suffix, std::string value,
           WriteDone done) {
    Command command;
    command.mutations.push_back({.kind = Mutation::Kind::kPut,
                                 .key = KeyOf(number) + std::move(suffix),
                                 .value = std::move(value)});
    store(i).Write({.region = RegionOf(number)}, std::move(command), std::move(done));
  }

  sim::World world_{1};
  sim::SimNetwork network_{world_};
  sim::SimLogSink sink_{world_, StoreId(1), nullptr};
  Logger logger_{sink_, LogLevel::kError};
  ReplicaOptions options_;
  wal::Options log_options_ = {.segment_bytes = std::uint64_t{16} << 20};
  LongReads::Options long_reads_;
  bool is_cold_ = false;  // See engine::SimulatedMisses.
  std::vector<Region> regions_;
  Process processes_[kStores];
};

}  // namespace rutile::store::testing
