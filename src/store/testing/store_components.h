#pragma once

#include <gtest/gtest.h>

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "base/diagnostics/log.h"
#include "engine/forwarding_engine.h"
#include "engine/memory/memory_engine.h"
#include "env/sim/sim_clock.h"
#include "env/sim/sim_executor.h"
#include "env/sim/sim_files.h"
#include "env/sim/sim_log.h"
#include "env/sim/world.h"
#include "kv/kv_state_machine.h"
#include "store/lifecycle/replica_creator.h"
#include "store/lifecycle/startup_recovery.h"
#include "store/replica/replica.h"

namespace rutile::store::testing {

// Keeps the messages that are sent, and delivers none.
class RecordingTransport final : public Transport {
 public:
  void Start(Receiver /*receiver*/) override {}
  void Send(StoreId to, std::string message) override {
    sent_.emplace_back(to, DecodePeerMessage(message).value());
  }

  // Returns the messages of one kind with their receivers, oldest first.
  template <class Message>
  std::vector<std::pair<StoreId, Message>> Sent() const {
    std::vector<std::pair<StoreId, Message>> found;
    for (const auto& [to, message] : sent_) {
      if (const auto* one = std::get_if<Message>(&message)) found.emplace_back(to, *one);
    }
    return found;
  }

 private:
  std::vector<std::pair<StoreId, PeerMessage>> sent_;
};

// Sends the replicas' messages and ignores their other calls, so that only the test drives the
// component that it checks.
class PassiveHost final : public ReplicaHost {
 public:
  explicit PassiveHost(Transport& transport) : transport_(transport) {}

  void Send(StoreId to, std::string message) override { transport_.Send(to, std::move(message)); }
  void OnFailure(const Status& status) override { ADD_FAILURE() << status.ToString(); }
  void SendSnapshot(RegionId, PeerId, const Peer&, Term) override {}
  void DropSnapshot(RegionId, PeerId) override {}
  void OnActive(RegionId, std::uint64_t*) override {}
  void OnStateChanged(const Replica&) override {}
  void OnRegionApplied(const Region&, const std::vector<Region>&, bool) override {}
  std::vector<Region> RegionsSplitSince(const RegionEpoch&, const Region& region) const override {
    return {region};
  }
  void CampaignInChildren(const std::vector<RegionId>&) override {}
  void AcquireRange(RangeExpansion, Executor&, UniqueFunction<void(RangeTransfer)> done) override {
    done(RangeTransfer::kComplete);
  }
  void OnMergeSourceStopped(RegionId target, RangeTransfer result) override {
    if (on_merge_source_stopped) on_merge_source_stopped(target, result);
  }
  void OnMergeCommitted(const Region&) override {}
  bool IsAwaitingMergeSource(const PendingMerge&) const override { return false; }
  std::string AdmitRead(RegionId, std::string_view) override { return {}; }
  void OnReplicaStopped(const Replica&) override {}
  void NotifyRemovedPeer(StoreId, PeerId, const Region&) override {}
  void QueryMembership(RegionId, PeerId, const std::vector<StoreId>&) override {}
  void OnStuck(RegionId) override {}
  void OnReadyToRebuild(const Region&, PeerId, const raft::HardState&) override {}
  void OnRetired(PeerId, const Region&, const Region&, bool) override {}

  std::function<void(RegionId, RangeTransfer)> on_merge_source_stopped;

 private:
  Transport& transport_;
};

// The components of store 1 on a simulated disk and one executor, without a Store or other nodes.
class StoreComponents : public ::testing::Test {  // NOLINT(*-virtual-class-destructor): gtest's.
 protected:
  static constexpr StoreId kSelf{1};
  static constexpr StoreId kOther{2};

  StoreComponents() { logs_->Start({&executor_}, clock_, {}, Fail, nullptr); }
  ~StoreComponents() override { executor_.Shutdown(); }

  static void Fail(const Status& status) { ADD_FAILURE() << status.ToString(); }

  // The peer of region `id` on store `n` has the id 10 * id + n.
  static Region MakeRegion(std::uint64_t id, std::string start, std::string end,
                           std::uint64_t version = 1, std::uint64_t stores = 3) {
    Region region{.id = RegionId(id),
                  .start_key = std::move(start),
                  .end_key = std::move(end),
                  .epoch = {.conf_version = 1, .version = version}};
    for (std::uint64_t n = 1; n <= stores; ++n) {
      region.peers.push_back({.id = PeerId(10 * id + n), .store = StoreId(n)});
    }
    return region;
  }
  // Returns a heartbeat from the peer on store 2.
  static RaftEnvelope Heartbeat(const Region& region, PeerId to) {
    return {.region = region.id,
            .message = {.type = raft::MessageType::kHeartbeat,
                        .from = region.peers[1].id,
                        .to = to,
                        .term = Term(5)}};
  }

  Status Recover(const std::vector<Region>& initial,
                 const std::map<RegionId, wal::RegionLog>& logs = {}) {
    return RecoverReplicas(
        {options_, deps_, *logs_, log_memory_, runtime_, registry_, destroyer_, snapshots_}, logs,
        initial);
  }
  void Start(const std::vector<Region>& initial) {
    ASSERT_TRUE(Recover(initial).ok());
    registry_.Start();
  }
  void Settle() { world_.RunFor(Milliseconds(200)); }

  void Put(engine::ColumnFamily family, std::string key, std::string value) {
    engine::WriteBatch batch;
    batch.Put(family, std::move(key), std::move(value));
    ASSERT_TRUE(engine_.Write(batch).ok());
  }
  bool Has(engine::ColumnFamily family, const std::string& key) {
    return engine_.Get(family, key).value().has_value();
  }

  sim::World world_{1};
  sim::SimClock clock_{world_};
  sim::SimFileSystem files_{world_};
  sim::SimExecutor executor_{world_, clock_, "store"};
  sim::SimLogSink sink_{world_, kSelf, nullptr};
  Logger logger_{sink_, LogLevel::kError};
  SeededRandom random_{1};
  RecordingTransport transport_;
  PassiveHost host_{transport_};
  engine::ForwardingEngine engine_{engine::OpenMemoryEngine(files_, "kv").value()};
  std::unique_ptr<wal::LogStreams> logs_ =
      wal::LogStreams::Open(files_, {.segment_bytes = std::uint64_t{1} << 20}).value().logs;

  StoreOptions options_{.id = kSelf, .make_state_machine = [](const Region& region) {
                          return std::make_unique<kv::KvStateMachine>(region);
                        }};
  StoreDeps deps_{.clock = clock_,
                  .random = random_,
                  .files = files_,
                  .transport = transport_,
                  .engine = engine_,
                  .executors = {.regions = {&executor_},
                                .apply = {&executor_},
                                .background = &executor_,
                                .cold_reads = &executor_,
                                .reads = &executor_,
                                .control = &executor_,
                                .disk = &executor_},
                  .logger = logger_};
  StoreObserver observer_;
  DiskGuard disk_{0};
  DiskMonitor disk_monitor_{options_.replica, deps_, *logs_, disk_, [] {}};
  StoreLiveness liveness_{{},
                          {.clock = clock_,
                           .executors = {&executor_},
                           .send = [](StoreId, const StoreHeartbeat&) {},
                           .on_change = [](StoreId, bool) {}},
                          1};
  LogMemory log_memory_{options_.replica.log_memory_bytes};
  LogMetrics log_metrics_;

  ReplicaRuntime runtime_{{options_, deps_, observer_, *logs_, liveness_, log_memory_, log_metrics_,
                           disk_, disk_monitor_, host_}};
  ReplicaRegistry registry_{options_, clock_, runtime_, nullptr};
  admission::BackgroundPacer pacer_{deps_.clock, /*cpus=*/1};
  SnapshotManager snapshots_{{options_.replica, deps_, registry_, disk_, disk_monitor_, pacer_}, 1};
  DamageRepair repair_{{.engine = engine_,
                        .executor = executor_,
                        .clock = clock_,
                        .logger = logger_,
                        .with_regions = [this](const auto& use) { registry_.WithRanges(use); },
                        .inspect = [this](RegionId region) { return registry_.Inspect(region); },
                        .set_state = [](RegionId, DataState) {},
                        .on_failure = Fail}};
  ReplicaDestroyer destroyer_{{options_, deps_, *logs_, registry_, snapshots_, repair_, Fail}};
  MembershipExchange membership_{kSelf, transport_, registry_, [] {
                                   return std::vector{kSelf, kOther};
                                 }};
  ReplicaCreator creator_{
      {options_, logger_, liveness_, runtime_, registry_, destroyer_, membership_, Fail}};
};

}  // namespace rutile::store::testing
