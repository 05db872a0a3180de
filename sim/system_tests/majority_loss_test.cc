// Seeded tests of unsafe recovery. Nodes are lost permanently while regions split, merge and move,
// and the production code of `rutile recover` restores the cluster.
//
// RUTILE_TEST_SCALE=10 runs ten times as many seeds, RUTILE_TEST_SEED sets the first seed, and
// RUTILE_TEST_LOG=1 prints the logs of the nodes.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "client/raw_client.h"
#include "codec/keys.h"
#include "sim/checkers/monitor.h"
#include "sim/cluster/cluster.h"
#include "sim/faults/recovery_operator.h"
#include "sim/faults/splits.h"
#include "sim/workloads/workload.h"
#include "store/store.h"

namespace rutile::sim {
namespace {

using ::testing::IsEmpty;

constexpr std::uint64_t kSeeds = 24;
constexpr std::size_t kFounders = 3;
constexpr std::size_t kSpares = 2;  // Nodes that join after the recovery.
constexpr Duration kMaxDownTime = Seconds(6);

std::uint64_t NumberFromEnvironment(const char* name) {
  const char* const text = std::getenv(name);
  return text == nullptr ? 1 : std::strtoull(text, nullptr, 10);
}

class MajorityLoss : public ::testing::TestWithParam<std::uint64_t> {
 protected:
  Cluster::Options Options() {
    Cluster::Options options{.founders = random_.OneIn(2) ? kFounders : nodes_, .replicas = 3};
    options.machines.resize(nodes_ + kSpares);
    for (Machine::Options& machine : options.machines) {
      machine.disk.sync = {Microseconds(300), Milliseconds(3)};
    }
    options.wal.segment_bytes = 1 << 16;
    options.balance = {
        .plan_interval = Seconds(1), .max_down_time = kMaxDownTime, .merge_after = {}};
    options.log_level = LogLevel::kInfo;
    if (std::getenv("RUTILE_TEST_LOG") != nullptr) {
      options.log = [](const std::string& line) { std::puts(line.c_str()); };
    }
    return options;
  }

  void RunForUpTo(Duration span) { world_.RunFor(world_.Between({}, span)); }

  bool HasPlacement(std::size_t node) {
    if (!cluster_.is_up(node)) return false;
    const auto lease = cluster_.node(node)->store().GetLeaseState(store::kPlacementRegion);
    return lease && !lease->region->IsUninitialized();
  }

  void StartCluster() {
    for (std::size_t i = 0; i < nodes_; ++i) {
      i < cluster_.founders() ? cluster_.Start(i) : cluster_.Join(i);
    }
    monitor_.Start();
    for (std::size_t i = 0; i < nodes_; ++i) {
      ASSERT_TRUE(world_.RunUntil([&] { return HasPlacement(i); }, Seconds(60)));
    }
    writes_.Start();
    timestamps_.Start();
    splits_.Start();
    world_.RunFor(Seconds(2));
    RunForUpTo(Seconds(8));
  }

  // Kills at least two nodes permanently. Some survivors miss the last seconds before that.
  void LoseNodes() {
    const std::size_t count = 2 + random_.Below(nodes_ - 2);
    while (lost_.size() < count) lost_.insert(random_.Below(nodes_));
    for (std::size_t i = 0; i < nodes_; ++i) {
      if (!lost_.contains(i)) survivors_.push_back(i);
    }
    // Moving replicas off a node leaves joint configurations and learners behind.
    if (nodes_ > 3 && random_.OneIn(2)) {
      const std::size_t node = *lost_.begin();
      cluster_.SetState(node, placement::StoreState::kDecommissioning);
      RunForUpTo(Milliseconds(500));
    }
    for (const std::size_t node : survivors_) {
      if (random_.OneIn(3)) random_.OneIn(2) ? cluster_.Kill(node) : cluster_.CutPower(node);
      RunForUpTo(Milliseconds(500));
    }
    RunForUpTo(Seconds(3));
    for (std::size_t i = 0; i < nodes_; ++i) {
      if (!cluster_.is_up(i)) continue;
      used_ids_ = std::max(used_ids_, cluster_.node(i)->placement().View()->next_id);
    }
    for (const std::size_t node : lost_) {
      cluster_.Kill(node);
      monitor_.MarkLost(node);
    }
    splits_.Stop();
    for (const std::size_t node : survivors_) {
      if (random_.OneIn(4)) cluster_.CutPower(node);
    }
    StartSurvivors();
    acknowledged_before_ = writes_.acknowledged();
    if (random_.OneIn(2)) RunForUpTo(2 * kMaxDownTime);
  }

  void StartSurvivors() {
    for (const std::size_t node : survivors_) {
      if (!cluster_.machine(node).is_running()) cluster_.Start(node);
    }
    world_.RunFor(Milliseconds(200));
  }

  // A key may be lost only if it was announced, and then only if no survivor has it.
  void RecordKeysThatMayBeLost() {
    if (std::exchange(is_announced_, true)) return;
    for (const auto& [key, value] : acknowledged_before_) {
      const auto has_key = [&, &key = key](std::size_t node) {
        const auto snapshot = cluster_.node(node)->engine().GetSnapshot();
        return snapshot->Get(engine::ColumnFamily::kDefault, codec::DataKey(key))
            .value()
            .has_value();
      };
      const bool may_be_lost = operator_.OutcomeOf(key) != RecoveryOperator::KeyOutcome::kIntact &&
                               std::ranges::none_of(survivors_, has_key);
      if (may_be_lost) may_be_lost_.insert(key);
    }
  }

  void Recover() {
    RecoveryOperator::Request request{.nodes = lost_,
                                      .on_plan = [this] { RecordKeysThatMayBeLost(); }};
    while (random_.OneIn(2)) {
      request.stop_after = 1 + random_.Below(8);
      const Status status = operator_.Run(request);
      ASSERT_TRUE(status.ok() || operator_.was_interrupted())
          << status.ToString() << operator_.TakeOutput();
      RunForUpTo(Milliseconds(20));
      if (random_.OneIn(2)) cluster_.CutPower(survivors_[random_.Below(survivors_.size())]);
      StartSurvivors();
    }
    request.stop_after.reset();
    const Status status = operator_.Run(request);
    output_ = operator_.TakeOutput();
    ASSERT_TRUE(status.ok()) << output_ << status.ToString() << monitor_.DescribeLeaderless();
  }

  void CheckKeys() {
    using Pairs = std::vector<client::RawClient::Pair>;
    const std::map<std::string, std::string> acknowledged = writes_.acknowledged();
    const auto scanned = std::make_shared<std::optional<Result<Pairs>>>();
    reader_.Scan("", "", {.limit = client::ScanOptions::kNoLimit},
                 [scanned](Result<Pairs> pairs) { *scanned = std::move(pairs); });
    ASSERT_TRUE(world_.RunUntil([&] { return scanned->has_value(); }, Seconds(60)));
    ASSERT_TRUE((*scanned)->ok()) << output_ << (*scanned)->status().ToString();
    std::map<std::string, std::string> found((*scanned)->value().begin(),
                                             (*scanned)->value().end());
    ASSERT_FALSE(acknowledged.empty());
    for (const auto& [key, value] : acknowledged) {
      if (may_be_lost_.contains(key) && !found.contains(key)) continue;
      ASSERT_EQ(found[key], value) << key << "\n" << output_;
    }
  }

  void CheckIds() {
    const auto id = std::make_shared<std::uint64_t>();
    cluster_.AnyPlacement()->NewIds(1, [id](const Result<std::uint64_t>& got) {
      if (got.ok()) *id = got.value();
    });
    ASSERT_TRUE(world_.RunUntil([&] { return *id != 0; }, Seconds(10)));
    EXPECT_GE(*id, used_ids_);
  }

  bool IsFullyReplicated() {
    for (std::size_t i = 0; i < cluster_.size(); ++i) {
      if (!cluster_.is_up(i)) continue;
      for (const store::LeaseState& lease : cluster_.node(i)->store().ListLeaseStates()) {
        const auto& peers = lease.region->peers;
        const auto is_lost = [&](const store::Peer& peer) {
          return lost_.contains(peer.store.value() - 1);
        };
        if (std::ranges::count(peers, store::PeerRole::kVoter, &store::Peer::role) < 3 ||
            std::ranges::any_of(peers, is_lost)) {
          return false;
        }
      }
    }
    return true;
  }

  bool Await(const std::function<bool()>& condition) {
    const Duration limit = world_.Now() + Seconds(120);
    while (!condition()) {
      if (world_.Now() > limit) return false;
      world_.RunFor(Milliseconds(250));
    }
    return true;
  }

  SeededRandom random_{GetParam()};
  const std::size_t nodes_ = 3 + random_.Below(4);
  World world_{GetParam()};
  Cluster cluster_{world_, Options()};
  Monitor monitor_{world_, cluster_, Milliseconds(250)};
  RegisterWorkload writes_{
      world_,
      cluster_,
      {.clients = 2, .max_think = Milliseconds(150), .read_percent = 0, .fresh_percent = 100}};
  TimestampWorkload timestamps_{world_, cluster_, {.clients = 1, .max_think = Milliseconds(200)}};
  Splits splits_{world_,
                 cluster_,
                 {.interval = Milliseconds(25), .max_regions = 12, .merge_percent = 10},
                 GetParam()};
  RecoveryOperator operator_{world_, cluster_};
  ClientNetwork network_{world_, cluster_, Milliseconds(1)};
  client::RawClient reader_{{.endpoints = network_.Endpoints(0)},
                            network_.Connector([](StoreId) {}),
                            network_.clock(),
                            network_.executor()};

  std::set<std::size_t> lost_;
  std::vector<std::size_t> survivors_;
  std::uint64_t used_ids_ = 0;
  std::map<std::string, std::string> acknowledged_before_;
  bool is_announced_ = false;
  std::set<std::string> may_be_lost_;
  std::string output_;
};

TEST_P(MajorityLoss, AllKeysAreServedAndOnlyWhatWasAnnouncedIsLost) {
  ASSERT_NO_FATAL_FAILURE(StartCluster());
  LoseNodes();
  ASSERT_NO_FATAL_FAILURE(Recover());
  ASSERT_NO_FATAL_FAILURE(CheckKeys());
  ASSERT_NO_FATAL_FAILURE(CheckIds());

  // The lost nodes return together, so they have a quorum for the abandoned history.
  for (const std::size_t node : lost_) cluster_.Start(node);
  for (const std::size_t node : lost_) {
    ASSERT_TRUE(Await([&] { return cluster_.was_removed(node); })) << node;
  }
  const std::uint64_t writes = writes_.completed(), timestamps = timestamps_.completed();
  for (std::size_t i = nodes_; i < cluster_.size(); ++i) cluster_.Join(i);
  ASSERT_TRUE(Await([&] {
    return writes_.completed() > writes + 20 && timestamps_.completed() > timestamps;
  })) << writes_.last_failure();
  writes_.Stop();
  timestamps_.Stop();
  ASSERT_TRUE(Await([&] { return IsFullyReplicated() && monitor_.HasConverged(lost_); }))
      << output_ << monitor_.Describe();
  ASSERT_NO_FATAL_FAILURE(CheckKeys());
  EXPECT_THAT(timestamps_.Check(), IsEmpty());
  EXPECT_THAT(monitor_.problems(), IsEmpty()) << output_;
  EXPECT_THAT(cluster_.violations(), IsEmpty());
}

INSTANTIATE_TEST_SUITE_P(Seeds, MajorityLoss,
                         ::testing::Range(NumberFromEnvironment("RUTILE_TEST_SEED"),
                                          NumberFromEnvironment("RUTILE_TEST_SEED") +
                                              kSeeds * NumberFromEnvironment("RUTILE_TEST_SCALE")),
                         ::testing::PrintToStringParamName());

}  // namespace
}  // namespace rutile::sim
